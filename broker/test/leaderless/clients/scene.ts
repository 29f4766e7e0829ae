/** Three brokers of the example for one case, in this process. They share a store. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import type { Server, Socket } from 'node:net'
import type { Metastore, TopicPartition } from 'waymark'
import type { LeaderlessLog } from 'waymark/leaderless'
import { createBroker } from '../../../../examples/leaderless/broker.ts'
import { Topics } from '../../../../examples/leaderless/topics.ts'
import { freePorts } from '../../../../test/support/free-ports.ts'
import { until } from '../../../../test/support/until.ts'
import { type Fault, type FaultOf, faultyLog } from '../rig/faulty-log.ts'
import type { Event, History, Note } from '../rig/history.ts'
import { type LogRecord, storedRecords } from '../rig/records.ts'
import type { Place } from './driver.ts'

const HOST = '127.0.0.1'
const PARTITIONS = 2

export class Scene implements Place, AsyncDisposable {
  readonly store: Metastore
  readonly history: History
  readonly note: Note
  readonly topic = 'orders'
  topicId: string = randomUUID()
  servers = ''
  /** The broker that clients are sent to for partition 0. For partition 1 it is broker 3. */
  leader: 1 | 2 = 1
  readonly logs: LeaderlessLog[] = []
  /** By a record's value: the fault of the next object that has it. */
  readonly faults: Map<string, Fault> = new Map()
  readonly #listeners: Server[] = []
  readonly #sockets: Socket[][] = [[], [], []]
  readonly #releases: (() => void)[] = []

  constructor(store: Metastore, history: History) {
    this.store = store
    this.history = history
    this.note = history.note
  }

  get first(): TopicPartition {
    return { topicId: this.topicId, partition: 0 }
  }

  async start(): Promise<this> {
    const ports = await freePorts(3)
    this.servers = ports.map(port => `${HOST}:${port}`).join()
    const topics = new Topics(this.store, PARTITIONS)
    topics.idOf = () => this.topicId
    const addressOf = (nodeId: number) => ({ nodeId, host: HOST, port: ports[nodeId - 1] })
    for (const [i, port] of ports.entries()) {
      const note: Note = event => this.note({ broker: i + 1, ...event })
      const log = faultyLog(this.store, this.#faultOf, note)
      const liveBrokers = () => {
        note({ type: 'metadata', leader: this.leader })
        return [this.leader, 3, 3 - this.leader].map(addressOf)
      }
      const listener = createBroker(this.store, log, topics, liveBrokers, (ids, _, at) => ids[at])
      listener.on('connection', socket => this.#sockets[i].push(socket))
      listener.on('clientError', error => note({ type: 'disconnect', error: `${error}` }))
      this.logs.push(log)
      this.#listeners.push(listener)
      await once(listener.listen(port, HOST), 'listening')
    }
    return this
  }

  /** Holds each step of a fault that returns `held`, until release() or the scene's end. */
  gate(): { held: Promise<void>; release(): void } {
    const held = new Promise<void>(resolve => this.#releases.push(resolve))
    return { held, release: this.#releases[this.#releases.length - 1] }
  }

  /** Waits until the history has so many events with these fields. */
  sees(fields: Partial<Event>, count = 1): Promise<void> {
    const what = `the history has ${count} of ${JSON.stringify(fields)}`
    return until(what, async () => this.history.count(fields) >= count)
  }

  disconnect(broker: number): void {
    for (const socket of this.#sockets[broker - 1]) socket.destroy()
  }

  async records(): Promise<LogRecord[]> {
    const records = await storedRecords(this.store, this.topicId, PARTITIONS)
    this.note({ type: 'log', records })
    return records
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const listener of this.#listeners) listener.close()
    for (const socket of this.#sockets.flat()) socket.destroy()
    for (const release of this.#releases) release()
    await Promise.all(this.logs.map(log => log.close()))
  }

  readonly #faultOf: FaultOf = object => {
    const [value, fault] = [...this.faults].find(([value]) => object.includes(value)) ?? ['']
    if (this.faults.delete(value)) this.note({ type: 'fault', value })
    return fault
  }
}
