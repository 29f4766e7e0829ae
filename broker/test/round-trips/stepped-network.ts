/**
 * Counts consecutive round trips between members that run in this process. The network holds all
 * bytes until the process has nothing left to do, and then delivers them together. Such a step is
 * half a round trip. Linux tells whether a thread waits for a core, so load changes no count.
 */
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Clock } from '../../../src/shared/clock.ts'
import { PausedTimers } from './paused-timers.ts'

const HOST = '127.0.0.1'
const THREADS = '/proc/self/task'
/** The process is idle if nothing has happened in so many turns of the event loop. */
const IDLE_TURNS = 4

export const CAN_COUNT: boolean = existsSync(THREADS)

export class SteppedNetwork implements Disposable {
  readonly #timers: PausedTimers
  readonly #servers: Server[] = []
  /** The deliveries of the next step; undefined: bytes pass at once. */
  #held: (() => void)[] | undefined
  #chunkCount = 0

  /** @param clock that of the members, which must start later */
  constructor(clock: Clock) {
    this.#timers = new PausedTimers(clock)
  }

  /** @returns a port that leads through this network to the given one */
  async routeTo(port: number): Promise<number> {
    const server = createServer(incoming => {
      const outgoing = connect(port, HOST)
      this.#relay(incoming, outgoing)
      this.#relay(outgoing, incoming)
    })
    this.#servers.push(server)
    await once(server.listen(0, HOST), 'listening')
    return (server.address() as AddressInfo).port
  }

  #relay(from: Socket, to: Socket): void {
    from.setNoDelay(true)
    // 'close' follows.
    from.on('error', () => {})
    from.on('close', () => to.destroy())
    from.on('data', chunk => {
      this.#chunkCount++
      if (this.#held === undefined) to.write(chunk)
      else this.#held.push(() => to.write(chunk))
    })
  }

  /** Runs `work` on idle members. @throws if it waits for a timer, such as that of a heartbeat */
  async count<T>(work: () => Promise<T>): Promise<{ result: T; roundTrips: number }> {
    using _ = this.#timers.pause()
    await this.#whenIdle()
    this.#held = []
    let hasEnded = false
    const working = work()
    void Promise.allSettled([working]).then(() => {
      hasEnded = true
    })
    try {
      for (let steps = 0; ; steps++) {
        await this.#whenIdle()
        if (hasEnded) return { result: await working, roundTrips: steps / 2 }
        if (this.#held.length === 0) throw new Error(`nothing is in flight after ${steps} steps`)
        this.#step()
      }
    } finally {
      this.#step()
      this.#held = undefined
    }
  }

  #step(): void {
    for (const deliver of this.#held?.splice(0) ?? []) deliver()
  }

  async #whenIdle(): Promise<void> {
    for (let turns = 0, before = ''; turns < IDLE_TURNS; ) {
      await sleep(1)
      const switches = this.#timers.isBusy ? undefined : switchesOfSleepingThreads()
      const now = `${this.#chunkCount} ${this.#timers.firedCount} ${switches}`
      turns = switches !== undefined && now === before ? turns + 1 : 0
      before = now
    }
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close()
    this.#timers[Symbol.dispose]()
  }
}

/** How often the other threads have gone to sleep; undefined: one of them is awake. */
function switchesOfSleepingThreads(): number | undefined {
  let switches = 0
  for (const id of readdirSync(THREADS)) {
    if (Number(id) === process.pid) continue
    const found = /^State:\tS.*^voluntary_ctxt_switches:\t(\d+)/ms.exec(statusOf(id))
    if (found === null) return undefined
    switches += Number(found[1])
  }
  return switches
}

function statusOf(threadId: string): string {
  try {
    return readFileSync(`${THREADS}/${threadId}/status`, 'latin1')
  } catch {
    // The thread has just ended.
    return ''
  }
}
