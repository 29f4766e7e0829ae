/**
 * Hosts on a kernel network, inside the namespaces of isolate.ts. Each host has two links:
 *
 *     peer   10.77.0.N ── [delay] ── bridge "peers"  ── the other hosts
 *     front  10.77.1.N ───────────── bridge "fronts" ── the scenario: clients, bucket, name servers
 */
import { type ChildProcess, execFileSync, type StdioOptions, spawn } from 'node:child_process'
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'

export const peerAddress = (host: number): string => `10.77.0.${host}`
export const frontAddress = (host: number): string => `10.77.1.${host}`
export const SCENARIO_ADDRESS: string = frontAddress(254)
export const NAME_SERVERS: readonly string[] = [frontAddress(251), frontAddress(252)]

const ROUND_TRIP = fileURLToPath(new URL('./round-trip-process.js', import.meta.url))
const macOf = (host: number): string => `02:00:00:00:00:0${host}`

function shell(script: string, input = ''): string {
  return execFileSync('sh', ['-ec', script], { input, encoding: 'utf8' })
}

export class Network {
  /** Makes the hosts 1 to `count`. @param roundTripMs between the peer addresses of any two */
  constructor(count: number, roundTripMs = 0) {
    if (process.pid !== 1 || Object.keys(networkInterfaces()).length > 0) {
      throw new Error('a network is made only in new namespaces: use runScenario()')
    }
    replaceResolver()
    // A bridge would otherwise take the hardware address of a port, and change it with each host.
    shell(`ip link set lo up
      ip link add peers up type bridge
      ip link add fronts address 02:00:00:00:01:00 up type bridge`)
    for (const own of [SCENARIO_ADDRESS, ...NAME_SERVERS]) shell(`ip addr add ${own}/24 dev fronts`)
    for (let host = 1; host <= count; host++) {
      addHost(host, count)
      // A round trip crosses the links of both hosts in both directions.
      if (roundTripMs > 0) addDelay(host, roundTripMs / 4)
    }
  }

  spawn(host: number, command: readonly string[], stdio: StdioOptions): ChildProcess {
    return spawn('ip', ['netns', 'exec', `host${host}`, ...command], { stdio })
  }

  /** Measured between hosts 1 and 2. */
  async roundTripMs(): Promise<number> {
    const { stdout } = this.spawn(1, [process.execPath, ROUND_TRIP, peerAddress(2)], 'pipe')
    return JSON.parse(await text(stdout as NodeJS.ReadableStream))
  }

  /** Drops all packets from and to an address. */
  silence(address: string): void {
    drop(`ip saddr ${address}`, `ip daddr ${address}`)
  }

  /** The local ports of a host's connections to a server. */
  portsTo(host: number, address: string, port: number): string[] {
    const listed = shell(`ss -N host${host} -Htn state established dst ${address}:${port}`)
    return Array.from(listed.matchAll(/^\d+\s+\d+\s+\S+:(\d+)/gm), found => found[1])
  }

  /** Drops the packets of those connections, but not of later ones. @returns their ports */
  forgetConnections(host: number, address: string, port: number): string[] {
    const ports = this.portsTo(host, address, port)
    drop(`tcp sport {${ports}} tcp dport ${port}`, `tcp sport ${port} tcp dport {${ports}}`)
    return ports
  }

  /** How many of a host's connections with these local ports have so many unacknowledged bytes. */
  stuckConnections(host: number, ports: readonly string[], bytesMin: number): number {
    const rows = shell(`ss -N host${host} -Htan`).matchAll(/^\S+\s+\d+\s+(\d+)\s+\S+:(\d+)/gm)
    return [...rows].filter(([, bytes, port]) => Number(bytes) >= bytesMin && ports.includes(port))
      .length
  }

  /** Limits the bandwidth between a host and its peers, in one direction. */
  throttle(host: number, direction: 'sending' | 'receiving', mbitPerSecond: number): void {
    const [where, device] = direction === 'sending' ? [`-n host${host}`, ''] : ['', host]
    const bucket = `tbf rate ${mbitPerSecond}mbit burst 32k latency 50ms`
    shell(`tc ${where} qdisc replace dev peer${device} root ${bucket}`)
  }

  /** The bytes that a host has sent to its peers, with all headers. */
  sentBytes(host: number): number {
    return JSON.parse(shell(`ip -j -s link show peer${host}`))[0].stats64.rx.bytes
  }
}

/** A new /run also hides the sockets of the machine's caching resolvers. */
function replaceResolver(): void {
  const config = realpathSync('/etc/resolv.conf')
  shell('mount -t tmpfs none /run')
  const isHidden = config.startsWith('/run/')
  const own = isHidden ? config : '/run/resolv.conf'
  mkdirSync(dirname(own), { recursive: true })
  writeFileSync(own, NAME_SERVERS.map(address => `nameserver ${address}\n`).join(''))
  if (!isHidden) shell(`mount --bind ${own} /etc/resolv.conf`)
}

function addHost(host: number, count: number): void {
  const inside = `ip -n host${host}`
  // Without gso_max_segs, the kernel would pass 64 KiB as one packet.
  shell(`ip netns add host${host}
    ip link add peer${host} up master peers type veth peer name peer netns host${host}
    ip link add front${host} up master fronts type veth peer name front netns host${host}
    ${inside} link set dev lo up
    ${inside} link set dev front up
    ${inside} link set dev peer address ${macOf(host)} gso_max_segs 1 up
    ${inside} addr add ${peerAddress(host)}/24 dev peer
    ${inside} addr add ${frontAddress(host)}/24 dev front`)
  // ARP would add a round trip now and then.
  for (let other = 1; other <= count; other++) {
    shell(`${inside} neigh add ${peerAddress(other)} lladdr ${macOf(other)} dev peer`)
  }
}

/** Not every kernel has netem, so the packets pass through wirefilter, between two tap devices. */
function addDelay(host: number, delayMs: number): void {
  shell(`ip link add delay${host} up type bridge
    ip link set peer${host} master delay${host}
    ip tuntap add near${host} mode tap
    ip tuntap add far${host} mode tap
    ip link set near${host} master delay${host} txqueuelen 10000 up
    ip link set far${host} master peers txqueuelen 10000 up
    vde_switch --daemon --hub --tap near${host} --sock /run/wire${host} </dev/null >/dev/null 2>&1
    until [ -S /run/wire${host}/ctl ]; do sleep 0.05; done`)
  // wirefilter runs as long as its input stays open.
  const wire = ['-v', `/run/wire${host}:tap://far${host}`, '-d', String(delayMs)]
  spawn('wirefilter', wire, { stdio: ['pipe', 'ignore', 'ignore'] })
}

/** The bridges drop the packets, so no sender is told. @param matches expressions of nftables */
function drop(...matches: string[]): void {
  const rules = matches.map(match => `${match} drop\n`).join('')
  const chains = ['prerouting', 'output'].map(
    hook => `chain ${hook} {\ntype filter hook ${hook} priority 0\n${rules}}\n`,
  )
  shell('nft -f -', `table bridge faults {\n${chains.join('')}}\n`)
}
