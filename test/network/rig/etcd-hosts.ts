/** Members of etcd, each on its own host, with pre-votes and without TLS. Calls use its JSON API. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:http'
import { json } from 'node:stream/consumers'
import { type Cluster, eventually, MEMBERS, PEER_PORT } from './cluster.ts'
import { frontAddress, type Network, peerAddress } from './network.ts'

const CLIENT_PORT = 2379

interface Status {
  readonly header: { member_id: string }
  readonly leader: string
  readonly raftTerm: string
}

export class EtcdHosts implements Cluster {
  readonly #network: Network
  readonly #nameOf: (member: number) => string
  readonly #members: { host: number; child: ChildProcess }[] = []

  private constructor(network: Network, nameOf: (member: number) => string) {
    this.#network = network
    this.#nameOf = nameOf
  }

  static async open(network: Network, nameOf = peerAddress): Promise<EtcdHosts> {
    const cluster = new EtcdHosts(network, nameOf)
    for (const member of MEMBERS) await cluster.start(member)
    assert.ok(await eventually(() => cluster.#preferFirst()), 'member 1 of etcd does not lead')
    return cluster
  }

  async start(member: number, host: number = member): Promise<void> {
    const urlOf = (id: number): string => `http://${this.#nameOf(id)}:${PEER_PORT}`
    const clientUrl = `http://${frontAddress(host)}:${CLIENT_PORT}`
    const command = [
      ...['etcd', '--pre-vote', '--name', `member-${member}`],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', `http://${peerAddress(host)}:${PEER_PORT}`],
      ...['--initial-advertise-peer-urls', urlOf(member)],
      ...['--initial-cluster', MEMBERS.map(id => `member-${id}=${urlOf(id)}`).join()],
    ]
    const child = this.#network.spawn(host, command, 'ignore')
    this.#members[member] = { host, child }
    await once(child, 'spawn')
  }

  async kill(member: number): Promise<void> {
    const { child } = this.#members[member]
    child.kill('SIGKILL')
    await once(child, 'exit')
  }

  put(member: number, key: string, sizeBytes: number): Promise<unknown> {
    const value = randomBytes(sizeBytes).toString('base64')
    return this.#call(member, 'kv/put', { key: btoa(key), value })
  }

  async has(member: number, key: string): Promise<boolean> {
    const { count } = await this.#call<{ count?: string }>(member, 'kv/range', { key: btoa(key) })
    return count === '1'
  }

  async newId(member: number): Promise<string> {
    return (await this.#call<{ ID: string }>(member, 'lease/grant', { TTL: 3600 })).ID
  }

  commit(member: number, id: string): Promise<unknown> {
    return this.#call(member, 'kv/put', { key: btoa(id), value: btoa(id), lease: id })
  }

  async terms(member: number): Promise<number> {
    return Number((await this.#status(member)).raftTerm)
  }

  /** Asks the leader to hand over to member 1. @returns whether all follow that one already */
  async #preferFirst(): Promise<boolean> {
    const all = await Promise.all(MEMBERS.map(member => this.#status(member)))
    const ids = all.map(({ header }) => header.member_id)
    if (all.every(({ leader }) => leader === ids[0])) return true
    const leader = MEMBERS[ids.indexOf(all[0].leader)]
    if (leader) await this.#call(leader, 'maintenance/transfer-leadership', { targetID: ids[0] })
    return false
  }

  #status(member: number): Promise<Status> {
    return this.#call(member, 'maintenance/status', {})
  }

  async #call<T>(member: number, route: string, body: object): Promise<T> {
    const url = `http://${frontAddress(this.#members[member].host)}:${CLIENT_PORT}/v3/${route}`
    const sent = request(url, { method: 'POST' }).end(JSON.stringify(body))
    const [response] = await once(sent, 'response')
    const result = await json(response)
    if (response.statusCode !== 200) throw new Error(`etcd: ${JSON.stringify(result)}`)
    return result as T
  }
}
