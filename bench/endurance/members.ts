/** Three members of a cluster on a large store, each in a process, which can be killed. */

import { type ChildProcess, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../test/support/free-ports.ts'
import type { LargeStore } from '../cold/large-store.ts'
import { adopt, kill } from '../harness/child.ts'
import type { MemberAnswer, MemberCalls, MemberSettings } from './member-process.ts'

const PROGRAM = fileURLToPath(new URL('./member-process.js', import.meta.url))
/** The code of calls to a member that is killed. */
const KILLED = 'KILLED'
const RETRIED: readonly unknown[] = [KILLED, 'UNAVAILABLE', 'INDETERMINATE', 'OVERLOADED']
const RETRY_MS = 10
/** A call that still fails after so long ends the run. */
const GIVE_UP_MS = 300_000

type Method = {
  [K in keyof MemberCalls]: MemberCalls[K] extends (...args: never[]) => unknown ? K : never
}[keyof MemberCalls]
type Answer<M extends Method> = Promise<Awaited<ReturnType<MemberCalls[M]>>>

export class Member {
  readonly settings: MemberSettings
  /** Whether it has opened its store, and is not killed. */
  isUp = false
  readonly #child: ChildProcess
  readonly #waiting = new Map<number, (answer: MemberAnswer) => void>()
  #nextId = 0
  #isKilled = false

  constructor(settings: MemberSettings) {
    this.settings = settings
    this.#child = adopt(fork(PROGRAM, [JSON.stringify(settings)], { serialization: 'advanced' }))
    this.#child.on('message', (answer: MemberAnswer) => this.#waiting.get(answer.id)?.(answer))
    this.#child.on('exit', (code, signal) => {
      if (!this.#isKilled) throw new Error(`a member has ended by itself, with ${code ?? signal}`)
    })
  }

  async untilVoter(): Promise<void> {
    while (!['leader', 'follower'].includes((await this.call('status')).shards[0].role)) {
      await sleep(100)
    }
    this.isUp = true
  }

  /** @throws Error with the code of the store's error */
  async call<M extends Method>(method: M, ...args: Parameters<MemberCalls[M]>): Answer<M> {
    const id = this.#nextId++
    const { value, error } = await new Promise<MemberAnswer>(resolve => {
      this.#waiting.set(id, resolve)
      if (this.#isKilled) this.#failCalls()
      else this.#child.send({ id, method, args })
    })
    this.#waiting.delete(id)
    if (error === undefined) return value as Awaited<Answer<M>>
    throw Object.assign(new Error(`${String(method)}: ${error.message}`), { code: error.code })
  }

  async kill(): Promise<void> {
    this.#isKilled = true
    this.isUp = false
    this.#failCalls()
    // A message that is still being sent fails.
    this.#child.on('error', () => {})
    await kill(this.#child)
  }

  #failCalls(): void {
    const error = { code: KILLED, message: 'the member was killed' }
    for (const [id, answer] of this.#waiting) answer({ id, error })
  }
}

export class Members implements AsyncDisposable {
  readonly all: Member[] = []
  /** Calls that were made again. */
  retries = 0
  #turn = 0

  /** @param options of each member, besides its dataDir and its place in the cluster */
  static async restore(
    large: LargeStore,
    folder: string,
    checkout: string | undefined,
    options: Omit<MemberSettings['options'], 'dataDir'>,
    electionTimeoutMs: number,
  ): Promise<Members> {
    const [root, clusterId] = [join(folder, 'bucket'), randomUUID()]
    await large.linkTo(root)
    const members = (await freePorts(3)).map((port, i) => ({
      nodeId: i + 1,
      host: '127.0.0.1',
      port,
    }))
    const started = new Members()
    for (const { nodeId, ...listen } of members) {
      const cluster = { nodeId, listen, members, electionTimeoutMs }
      const own = { ...options, dataDir: join(folder, `member-${nodeId}`), clusterId, cluster }
      const member = new Member({
        options: own,
        root,
        checkout,
        ...(nodeId === 1 && { from: large.from }),
      })
      started.all.push(member)
      // The others find the cluster only when the first has restored it.
      await member.call('status')
    }
    for (const member of started.all) await member.untilVoter()
    await large.removeSource(root)
    return started
  }

  /** Asks the members in turn, as brokers do, until one gives an answer or a lasting error. */
  async call<M extends Method>(method: M, ...args: Parameters<MemberCalls[M]>): Answer<M> {
    for (const endsAt = performance.now() + GIVE_UP_MS; ; this.retries++) {
      const up = this.all.filter(({ isUp }) => isUp)
      try {
        return await up[this.#turn++ % up.length].call(method, ...args)
      } catch (error) {
        const { code } = error as { code?: string }
        if (!RETRIED.includes(code) || performance.now() > endsAt) throw error
      }
      await sleep(RETRY_MS)
    }
  }

  async leader(): Promise<Member> {
    for (; ; await sleep(RETRY_MS)) {
      for (const member of this.all) {
        const leader = await member.call('leaderOf', 0)
        if (leader?.nodeId === member.settings.options.cluster?.nodeId) return member
      }
    }
  }

  /** Starts a killed member again, on its dataDir. */
  async restart(killed: Member): Promise<void> {
    const { from: _, ...settings } = killed.settings
    const member = new Member(settings)
    this.all[this.all.indexOf(killed)] = member
    await member.untilVoter()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.map(member => member.kill()))
  }
}
