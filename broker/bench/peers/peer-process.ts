/** Another project's broker in a process of its own, on loopback. install.sh builds the programs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { adopt, kill } from '../../../bench/harness/child.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import { PEERS } from '../../test/peers.ts'
import { metadataOf } from '../../test/support/wire-client.ts'
import type { ProcessStatus } from '../brokers/broker-process.ts'
import { statusOf } from '../brokers/subjects.ts'

export type PeerName = 'kfake' | 'tansu'

const START_MS_MAX = 60_000
const OUTPUT_KEPT = 4000

/** This project's broker or a peer, while it runs. */
export interface Served extends AsyncDisposable {
  readonly address: string
  /** By performance.now(): when the process was started. */
  readonly startedAt: number
  status(): Promise<ProcessStatus>
}

/** Names the peer in the report, as measured or as missing. @returns whether it can run */
export function findPeer(run: Run, name: PeerName, settings: string): boolean {
  const file = join(PEERS, name, 'installed')
  if (process.platform !== 'linux') run.lacks(name, 'the comparison needs Linux')
  else if (!existsSync(file)) run.lacks(name, `run broker/bench/peers/install.sh ${name}`)
  else {
    run.uses({ name, version: readFileSync(file, 'utf8').trim(), settings })
    return true
  }
  return false
}

export class PeerProcess implements Served {
  readonly address: string
  readonly startedAt: number = performance.now()
  readonly #child: ChildProcess
  #output = ''

  private constructor(name: PeerName, port: number, args: string[], env: NodeJS.ProcessEnv) {
    this.address = `127.0.0.1:${port}`
    const folder = join(PEERS, name)
    // The peer gets none of this machine's settings or credentials.
    const child = spawn(join(folder, 'bin', name), args, { cwd: folder, env })
    this.#child = adopt(child)
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', chunk => {
        this.#output = (this.#output + chunk).slice(-OUTPUT_KEPT)
      })
    }
  }

  /** Resolves when the peer answers. @throws Error with its output */
  static async start(
    name: PeerName,
    argsOf: (port: number) => string[],
    env: NodeJS.ProcessEnv = {},
  ): Promise<PeerProcess> {
    const [port] = await freePorts(1)
    const peer = new PeerProcess(name, port, argsOf(port), env)
    while (!(await metadataOf(peer.address).catch(() => undefined))) {
      if (peer.#child.exitCode !== null || performance.now() > peer.startedAt + START_MS_MAX) {
        await kill(peer.#child)
        throw new Error(`${name} has not started: ${peer.#output}`)
      }
      await sleep(1)
    }
    return peer
  }

  status(): Promise<ProcessStatus> {
    return statusOf(this.#child.pid as number)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return kill(this.#child)
  }
}
