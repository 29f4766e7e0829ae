/** A log on each node of a cluster, with the faults that a seed draws. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { TopicPartition } from 'waymark'
import type { LeaderlessLog } from 'waymark/leaderless'
import type { TestCluster } from '../../../../test/store/cluster/test-cluster.ts'
import type { Dice } from '../../../../test/support/dice.ts'
import { type Fault, failUpload, faultyLog, leaveInDoubt } from '../rig/faulty-log.ts'
import type { Note } from '../rig/history.ts'
import { DISCONNECTED, type Response } from './producer.ts'

export const BROKERS: readonly number[] = [1, 2, 3]

/** Each takes a pause. */
const FAULTS: Readonly<Record<string, (pause: () => Promise<void>) => Fault>> = {
  'failed upload': () => ({ beforeUpload: failUpload }),
  'slow failed upload': pause => ({ beforeUpload: () => pause().then(failUpload) }),
  'slow upload': pause => ({ beforeUpload: pause }),
  'slow commit': pause => ({ beforeCommit: pause }),
  'slow response': pause => ({ afterCommit: pause }),
  'in doubt and committed': pause => ({ afterCommit: () => pause().then(leaveInDoubt) }),
  'in doubt and dropped': () => ({ beforeCommit: leaveInDoubt }),
}

export class Brokers implements AsyncDisposable {
  /** The share of the objects that meet a fault. */
  faultPercent = 0
  /** The calls of produce() in progress, also those whose connections have ended. */
  inFlight = 0
  readonly #cluster: TestCluster
  readonly #dice: Dice
  readonly #note: Note
  readonly #logs = new Map<number, LeaderlessLog>()

  constructor(cluster: TestCluster, dice: Dice, note: Note) {
    this.#cluster = cluster
    this.#dice = dice
    this.#note = note
    for (const broker of BROKERS) this.#openLog(broker)
  }

  /** @returns undefined if the broker is down, or crashes during the call */
  async call<T>(broker: number, use: (log: LeaderlessLog) => Promise<T>): Promise<T | undefined> {
    const log = this.#logs.get(broker)
    if (log === undefined) return undefined
    const result = use(log)
    await Promise.allSettled([result])
    return this.#logs.get(broker) === log ? result : undefined
  }

  async produce(broker: number, topicPartition: TopicPartition, batch: Buffer): Promise<Response> {
    this.inFlight++
    const response = this.call(broker, log => log.produce(topicPartition, batch))
    return (await response.finally(() => this.inFlight--)) ?? DISCONNECTED
  }

  /** Crashes the node that leads a partition's shard, and starts it again. */
  async failOver(topicPartition: TopicPartition): Promise<void> {
    const first = this.#cluster.node(1)
    const broker = first.leaderOf(first.shardOf(topicPartition))?.nodeId ?? 1
    const log = this.#logs.get(broker)
    this.#logs.delete(broker)
    this.#note({ type: 'failover', broker })
    await this.#cluster.node(broker).close({ abrupt: true })
    await log?.close()
    await this.#cluster.open(broker)
    this.#openLog(broker)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#logs.values()].map(log => log.close()))
  }

  #openLog(broker: number): void {
    const note: Note = event => this.#note({ broker, ...event })
    const faultOf = (): Fault | undefined => {
      if (!this.#dice.chance(this.faultPercent)) return undefined
      const [name, ms] = [this.#dice.pick(Object.keys(FAULTS)), this.#dice.pick([5, 40, 250])]
      note({ type: 'fault', name, ms })
      return FAULTS[name](() => sleep(ms))
    }
    this.#logs.set(broker, faultyLog(this.#cluster.node(broker), faultOf, note))
  }
}
