/**
 * The transactions of a chaos run. Wire producers write to three topics. Two loops turn the records
 * of the first into outputs in the others: one has wire members, and one has the real clients.
 */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Dice } from '../../../test/support/dice.ts'
import { now } from '../history/events.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import type { OnTransactionEvent, TransactionEvent } from '../history/transaction-events.ts'
import {
  TRANSACTION_PARTITIONS,
  TransactionClients,
  type TransactionHistory,
} from '../history/transaction-topics.ts'
import type { Protocol, TransactorSettings } from '../history/transactor.ts'
import { consumerOf } from '../history/wire-loop.ts'
import { Counts } from './counts.ts'
import type { Journal } from './journal.ts'
import { ProgramProcess } from './program-process.ts'
import type { GroupProtocol, LoopSettings, Program } from './programs.ts'
import { pause, Repeater } from './repeater.ts'
import type { StoredTopic } from './storage-checks.ts'
import { Actor, memberRole, producerRole, type Role } from './transaction-actors.ts'
import { ACKNOWLEDGE, EAGER_COMPACTION, passingKeys } from './workload.ts'

const PROTOCOLS: readonly Protocol[] = ['old', 'KIP-890']
const TIMEOUT_MS = 10_000
const INTERVAL_MS = 1_000
const POLL_INTERVAL_MS = 400

export interface TransactionSettings {
  readonly addresses: readonly string[]
  /** The names of topics, groups and transactional ids begin with it. */
  readonly prefix: string
  /** The programs that have a loop become the members of one group. */
  readonly programs: readonly Program[]
  readonly groupProtocol: GroupProtocol
  /** Gets the history, and the logs of the programs. */
  readonly directory: string
  readonly journal: Journal
  readonly dice: Dice
}

interface Member {
  readonly program: Program
  process: ProgramProcess<TransactionEvent>
}

export class TransactionWorkload implements AsyncDisposable {
  readonly counts = new Counts()
  readonly history: TransactionHistory & { readonly events: TransactionEvent[] }
  readonly topics: StoredTopic[] = []
  readonly #settings: TransactionSettings
  readonly #repeater: Repeater
  readonly #clients: TransactionClients[] = []
  readonly #actors: Actor[] = []
  readonly #members: Member[] = []
  /** When each client's newest committed transaction began. */
  readonly #committedAt = new Map<string, number>()
  #lives = 0

  private constructor(settings: TransactionSettings) {
    const { prefix, dice, journal } = settings
    this.#settings = settings
    this.#repeater = new Repeater(dice, journal)
    const [input, bucket, log] = ['input', 'output', 'log-output'].map(name => `${prefix}-${name}`)
    const groups = [`${prefix}-wire-loop`, `${prefix}-real-loop`]
    this.history = { input, outputs: [bucket, log], logAcknowledged: log, groups, events: [] }
  }

  /** Creates the topics. */
  static async start(settings: TransactionSettings): Promise<TransactionWorkload> {
    const workload = new TransactionWorkload(settings)
    const { input, outputs, logAcknowledged } = workload.history
    for (const topic of [input, ...outputs]) {
      using client = new TopicClient(settings.addresses, topic, TRANSACTION_PARTITIONS)
      const configs = {
        ...(topic === input ? {} : EAGER_COMPACTION),
        ...(topic === logAcknowledged ? { [ACKNOWLEDGE]: 'log' } : {}),
      }
      const topicId = await client.create(configs)
      workload.topics.push({ topic, topicId, partitions: TRANSACTION_PARTITIONS })
    }
    workload.#startClients()
    return workload
  }

  readonly #onEvent: OnTransactionEvent = event => {
    const file = join(this.#settings.directory, `${this.history.input}.jsonl`)
    appendFileSync(file, `${JSON.stringify(event)}\n`)
    this.history.events.push(event)
    if (event.type !== 'ended') return
    this.counts.add(`transactions ${event.outcome}, ${event.client}`)
    if (event.outcome === 'committed') this.#committedAt.set(event.client, event.start)
  }

  #newClients(): TransactionClients {
    const clients = new TransactionClients(this.#settings.addresses, this.history)
    this.#clients.push(clients)
    return clients
  }

  #startClients(): void {
    const { programs, dice } = this.#settings
    const nextKey = passingKeys(dice.fork())
    for (const protocol of PROTOCOLS) {
      this.#startActor('producer', protocol, (...own) => producerRole(...own, nextKey))
      this.#startActor('member', protocol, (...own) => memberRole(...own, this.history.groups[0]))
    }
    const readers = this.#newClients().all
    for (const reader of readers) reader.rack = 'rack-2'
    const consumers = readers.map(one => consumerOf(one, this.#onEvent, 'wire'))
    this.#repeater.repeat(POLL_INTERVAL_MS, own =>
      own.pick(consumers).poll(own.below(TRANSACTION_PARTITIONS)),
    )
    for (const program of programs.filter(({ loopCommand }) => loopCommand !== undefined)) {
      this.#members.push({ program, process: this.#startProgram(program) })
    }
  }

  #startActor(
    kind: string,
    protocol: Protocol,
    roleOf: (clients: TransactionClients, settings: TransactorSettings) => Role,
  ): void {
    const clients = this.#newClients()
    const settings: TransactorSettings = {
      ...{ client: `${protocol} ${kind}`, protocol, timeoutMs: TIMEOUT_MS, via: clients.input },
      ...{ onEvent: this.#onEvent, signal: this.#repeater.signal },
    }
    const actor = new Actor(settings, roleOf(clients, settings), this.#settings.prefix, this.counts)
    this.#actors.push(actor)
    this.#repeater.repeat(INTERVAL_MS, dice => actor.step(dice))
  }

  #startProgram({ name, loopCommand: command = [] }: Program): ProgramProcess<TransactionEvent> {
    const { addresses: brokers, prefix, groupProtocol, directory, journal } = this.#settings
    const { input, outputs, groups } = this.history
    const settings: LoopSettings = {
      ...{ name, life: ++this.#lives, brokers, input, outputs, group: groups[1], groupProtocol },
      ...{ transactionalId: `${prefix} ${name}`, timeoutMs: TIMEOUT_MS, intervalMs: INTERVAL_MS },
    }
    const logFile = join(directory, `${groups[1]}-${name}.log`)
    return new ProgramProcess({ name, command, settings, logFile, journal, onEvent: this.#onEvent })
  }

  /** Kills and pauses clients until the result is disposed. */
  disturb(): AsyncDisposable {
    const { dice, journal } = this.#settings
    // The two actors of a role begin with different mishaps.
    const first = dice.below(2)
    for (const [i, actor] of this.#actors.entries()) actor.disturb(first + (i >> 1))
    const repeater = new Repeater(dice, journal)
    let turn = 0
    if (this.#members.length > 0) {
      repeater.repeat(0, own => this.#disturbMember(turn++, own, repeater.signal))
    }
    const end = (): Promise<void> => {
      for (const actor of this.#actors) actor.calm()
      return repeater.stop()
    }
    return { [Symbol.asyncDispose]: end }
  }

  /** Kills and pauses alternate. The first of each come soon, so that a short run has them. */
  async #disturbMember(turn: number, dice: Dice, signal: AbortSignal): Promise<void> {
    await pause(dice.between(1_000, turn < 2 ? 5_000 : 30_000), signal)
    if (signal.aborted) return
    const isKill = turn % 2 === 0
    // The first member is Java's, which takes seconds to start again. It is killed less often.
    const isSpared = isKill && (turn === 0 || dice.chance(50))
    const member = isSpared ? this.#members[this.#members.length - 1] : dice.pick(this.#members)
    const how = isKill ? 'killed' : 'paused'
    this.#settings.journal.note(`the loop of ${member.program.name} is ${how}`)
    this.counts.add(`real members ${how}`)
    if (isKill) await member.process.kill()
    else member.process.signal('SIGSTOP')
    await pause(dice.between(isKill ? 0 : 6_000, 12_000), signal)
    if (isKill) member.process = this.#startProgram(member.program)
    else member.process.signal('SIGCONT')
  }

  /**
   * Waits until every client has committed again, and has had all that is due.
   * @throws Error if a client is stuck
   */
  async drain(): Promise<void> {
    const since = now()
    const isIdle = (name: string): boolean => (this.#committedAt.get(name) ?? -1) < since
    const behind = (): string[] => [
      ...this.#actors.filter(one => one.isBehind || isIdle(one.name)).map(({ name }) => name),
      ...this.#members.map(({ program }) => program.name).filter(isIdle),
    ]
    await eventually(
      () => `the transactions of ${behind().join(', ')}`,
      () => {
        this.#settings.journal.signal.throwIfAborted()
        return behind().length === 0
      },
    )
  }

  /** Lets the clients finish, which needs a healthy cluster. */
  async stop(): Promise<void> {
    await Promise.all([this.#repeater.stop(), ...this.#members.map(one => one.process.stop())])
    for (const clients of this.#clients) clients[Symbol.dispose]()
  }

  /** Ends the clients at once. */
  async [Symbol.asyncDispose](): Promise<void> {
    const stopping = this.#repeater.stop()
    for (const clients of this.#clients) clients[Symbol.dispose]()
    await Promise.all([stopping, ...this.#members.map(one => one.process.kill())])
  }
}
