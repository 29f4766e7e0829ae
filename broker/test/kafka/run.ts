/** One sequence of requests: sends each to both brokers, and hands their answers to a judge. */
import { randomBytes } from 'node:crypto'
import { Dice } from '../../../test/support/dice.ts'
import type { ApiName, ResponseOf } from '../../src/protocol/apis.ts'
import { type Addresses, BARRIER, type Brokers, type Side } from './brokers.ts'
import { type Mismatch, mismatches } from './compare.ts'
import { Names } from './names.ts'
import { type Outcome, type Request, type Sent, Wire } from './wire.ts'

/** Kafka answers these before its broker obeys them. */
const CHANGES_METADATA: readonly ApiName[] = [
  ...(['CreateTopics', 'DeleteTopics', 'CreatePartitions'] as const),
  ...(['AlterConfigs', 'IncrementalAlterConfigs'] as const),
  ...(['CreateAcls', 'DeleteAcls', 'AlterUserScramCredentials', 'AlterClientQuotas'] as const),
]
/** Brokers may answer these before the group's new state is stored and shown. */
const CHANGES_GROUPS: readonly ApiName[] = [
  ...(['JoinGroup', 'SyncGroup', 'LeaveGroup', 'OffsetCommit'] as const),
  'ConsumerGroupHeartbeat',
]
const ENDS_TRANSACTIONS: readonly ApiName[] = ['EndTxn', 'InitProducerId']
const ANSWER_MS_MAX = 30_000
/** When one broker has answered, the other has so many pauses and round trips to do the same. */
const PATIENCE = { rounds: 40, pauseMs: 25 } as const
const PREFIX = 'run-'

/** A request, and what both brokers made of it. */
export interface Step {
  readonly number: number
  readonly api: ApiName
  readonly version: number
  readonly request: unknown
  readonly kafka: Outcome
  readonly ours: Outcome
}

export interface Difference extends Mismatch {
  readonly step: Step
}

/** One connection to each broker, Kafka first. Requests must use it one after the other. */
export type Line = readonly Wire[]

export interface Sending {
  /** Default: those that both brokers serve, in turn. */
  readonly version?: number
  /** The least and the greatest version that can express the request. */
  readonly from?: number
  readonly to?: number
  /** Default: any connection without a login. */
  readonly line?: Line
  /** Fields of the request that follow from each broker's last answer on the line. */
  readonly reply?: (last: Outcome) => object
  /** The request lacks its last byte. */
  readonly isCutOff?: boolean
}

/** A request that may wait for later ones. */
export interface Call<N extends ApiName> {
  isWaiting: boolean
  /** Kafka's, with names in place of ids; undefined: there is none. */
  answer: ResponseOf<N> | undefined
}

interface OpenCall extends Omit<Step, 'kafka' | 'ours'> {
  readonly call: Call<ApiName>
  readonly sent: readonly Sent[]
}

/** Gets each step when it has ended. An error that it throws ends the sequence. */
export type Judge = (step: Step, run: Run) => void
export type Sequence = (run: Run) => Promise<void>

export class Run {
  readonly dice: Dice
  readonly #brokers: Brokers
  /** Kafka first; the names and the requests that were sent have the same order. */
  readonly #sides: readonly Side[]
  readonly #names: readonly Names[]
  readonly #judge: Judge
  readonly #prefix = `${PREFIX}${randomBytes(4).toString('hex')}-`
  /** The versions of each API that have not had their turn. */
  readonly #unused = new Map<ApiName, readonly number[]>()
  readonly #open = new Set<OpenCall>()
  readonly #lines: Line[] = []
  #steps = 0

  private constructor(brokers: Brokers, seed: number, judge: Judge) {
    this.dice = new Dice(seed)
    this.#brokers = brokers
    this.#sides = [brokers.kafka, brokers.ours]
    this.#names = this.#sides.map(side => new Names(Object.values(side.addresses), side.firstEpoch))
    this.#judge = judge
  }

  /** Plays a sequence, and deletes its topics. */
  static async play(
    brokers: Brokers,
    sequence: Sequence,
    seed: number,
    judge: Judge,
  ): Promise<void> {
    const run = new Run(brokers, seed, judge)
    try {
      await sequence(run)
    } finally {
      for (const wire of run.#lines.flat()) wire[Symbol.dispose]()
      await Promise.all(run.#sides.map(side => run.#clean(side)))
      await brokers.kafka.awaitMetadata()
    }
  }

  async #clean(side: Side): Promise<void> {
    if (this.#open.size > 0) side[Symbol.dispose]()
    const { topics } = await side.ask('Metadata', 9, { topics: null })
    const names = topics.map(({ name }) => name ?? '')
    const topicNames = names.filter(name => name.startsWith(this.#prefix))
    await side.ask('DeleteTopics', 5, { topicNames, timeoutMs: ANSWER_MS_MAX })
  }

  /** A name for a topic or a group that no other run has. */
  name(name: string): string {
    return this.#prefix + name
  }

  /** New connections, which end with the run. */
  line(listener: keyof Addresses): Line {
    const line = this.#sides.map(({ addresses }) => new Wire(addresses[listener]))
    this.#lines.push(line)
    return line
  }

  /** @returns Kafka's answer, with names in place of ids; undefined: there is none */
  async ask<N extends ApiName>(
    api: N,
    request: Request<N>,
    sending: Sending = {},
  ): Promise<ResponseOf<N> | undefined> {
    const open = await this.#send(api, request, sending)
    await within(ANSWER_MS_MAX, Promise.all(open.sent.map(({ done }) => done)))
    const isTrial = 'validateOnly' in request && request.validateOnly
    if (CHANGES_METADATA.includes(api) && !isTrial) await this.#brokers.kafka.awaitMetadata()
    const { transactionalId } = request as Request<'EndTxn'>
    if (ENDS_TRANSACTIONS.includes(api) && transactionalId) {
      await this.#brokers.kafka.awaitMarkers(transactionalId)
    }
    if (CHANGES_GROUPS.includes(api) || this.#open.size > 1) await this.#catchUp()
    await this.#collect()
    if (open.call.isWaiting) throw new Error(`no broker answers step ${open.number}, ${api}`)
    return open.call.answer as ResponseOf<N> | undefined
  }

  /** Sends a request that may wait. Both brokers must answer it after the same step. */
  async begin<N extends ApiName>(
    api: N,
    request: Request<N>,
    sending: Sending = {},
  ): Promise<Call<N>> {
    const { call } = await this.#send(api, request, sending)
    await this.#catchUp()
    await this.#collect()
    return call as Call<N>
  }

  /** Waits until a timer of one broker has ended a call. */
  async awaitAnswer(): Promise<void> {
    const sent = [...this.#open].flatMap(open => open.sent.map(({ done }) => done))
    if (sent.length > 0) await within(ANSWER_MS_MAX, Promise.race(sent))
    await this.#collect()
  }

  /** Asks each broker until it is in a state, and compares nothing. */
  async until<N extends ApiName>(
    api: N,
    request: Request<N>,
    isReached: (answer: ResponseOf<N>) => boolean,
  ): Promise<void> {
    const version = Math.max(...this.#versionsOf(api))
    await Promise.all(this.#sides.map(side => side.until(api, version, request, isReached)))
    await this.#brokers.kafka.awaitMetadata()
    await this.#catchUp()
  }

  /** The fields in which the answers of a step differ. */
  differences(step: Step): Difference[] {
    const [kafka, ours] = [step.kafka, step.ours].map((outcome, i) =>
      this.#names[i].rename(outcome, step.number),
    )
    const isForeign = (key: string): boolean =>
      key === BARRIER || (key.startsWith(PREFIX) && !key.startsWith(this.#prefix))
    return mismatches(kafka, ours, isForeign).map(mismatch => ({ ...mismatch, step }))
  }

  async #send<N extends ApiName>(api: N, request: Request<N>, sending: Sending): Promise<OpenCall> {
    const version = sending.version ?? this.#nextVersion(api, sending)
    const sent = await Promise.all(
      (sending.line ?? this.#sides).map((wire, i) => {
        const own = { ...this.#names[i].resolve(request), ...sending.reply?.(wire.last) }
        return wire.send(api, version, own, sending.isCutOff)
      }),
    )
    const call = { isWaiting: true, answer: undefined }
    const open = { number: ++this.#steps, api, version, request, call, sent }
    this.#open.add(open)
    return open
  }

  #versionsOf(api: ApiName): readonly number[] {
    return this.#brokers.versions.get(api) ?? []
  }

  #nextVersion(api: ApiName, { from = 0, to = Infinity }: Sending): number {
    const all = this.#versionsOf(api)
    const unused = this.#unused.get(api) ?? all
    const fits = (version: number): boolean => version >= from && version <= to
    const version = this.dice.pick((unused.some(fits) ? unused : all).filter(fits))
    const left = unused.filter(other => other !== version)
    this.#unused.set(api, left.length > 0 ? left : all)
    return version
  }

  async #catchUp(): Promise<void> {
    await Promise.all(this.#sides.map(side => side.catchUp()))
  }

  /** Ends the calls that at least one broker has answered. */
  async #collect(): Promise<void> {
    const isWaiting = ({ outcome }: Sent): boolean => outcome === 'waiting'
    for (const open of this.#open) {
      const { call, sent, ...head } = open
      if (sent.every(isWaiting)) continue
      for (let i = 0; i < PATIENCE.rounds && sent.some(isWaiting); i++) {
        await within(PATIENCE.pauseMs, Promise.all(sent.map(({ done }) => done)))
        await this.#catchUp()
      }
      const [kafka, ours] = sent.map(({ outcome }) => outcome)
      this.#open.delete(open)
      this.#judge({ ...head, kafka, ours }, this)
      call.isWaiting = false
      if (typeof kafka !== 'string') call.answer = this.#names[0].rename(kafka, head.number)
    }
  }
}

/** Resolves when `work` does, or after `ms`. */
async function within(ms: number, work: Promise<unknown>): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise(resolve => {
    timer = setTimeout(resolve, ms)
  })
  try {
    await Promise.race([work, timeout])
  } finally {
    clearTimeout(timer)
  }
}
