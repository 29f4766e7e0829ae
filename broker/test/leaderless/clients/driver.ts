/**
 * A real client in a process of its own, which ends with its stdin. ID names a producer or consumer.
 *
 *   it reads                                   and writes
 *   ID open SERVERS TOPIC TIMEOUT_MS           ID ready; later perhaps ID fatal TEXT
 *   ID send TOPIC PARTITION VALUE              ID ok VALUE OFFSET, or ID fail VALUE ERROR
 *   ID follow SERVERS TOPIC PARTITIONS         ID record VALUE PARTITION OFFSET TIMESTAMP, for each
 *   ID search SERVERS TOPIC TIMESTAMP          ID offset OFFSET
 *   ID close
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { until } from '../../../../test/support/until.ts'
import { Deliveries } from '../rig/deliveries.ts'
import type { Note } from '../rig/history.ts'
import type { LogRecord } from '../rig/records.ts'

export interface Client {
  /** kafkajs consumes only in a group. */
  readonly kind: 'java' | 'librdkafka' | 'kafkajs' | 'franz-go' | 'sarama'
  readonly command: readonly string[]
}

/** A topic on some brokers, and the history of the test that uses it. */
export interface Place {
  readonly servers: string
  readonly topic: string
  readonly note: Note
}

export interface Producer extends Disposable {
  readonly deliveries: Deliveries
  send(value: string, partition?: number): void
  /** Waits until each record is acknowledged or has failed. */
  settle(): Promise<void>
}

export class Driver implements AsyncDisposable {
  readonly kind: Client['kind']
  readonly #child: ChildProcessWithoutNullStreams
  readonly #ended: Promise<unknown>
  readonly #listeners: ((words: string[]) => void)[] = []
  readonly #notes = new Set<Note>()

  constructor({ kind, command: [program, ...args] }: Client) {
    this.kind = kind
    this.#child = spawn(program, args)
    this.#ended = once(this.#child, 'close')
    const noteText = (text: unknown): void => {
      for (const note of this.#notes) note({ type: 'stderr', client: kind, text: `${text}` })
    }
    this.#child.stdin.on('error', noteText)
    createInterface(this.#child.stderr).on('line', noteText)
    createInterface(this.#child.stdout).on('line', line => {
      const [id, ...words] = line.split(' ')
      ;(this.#listeners[Number(id)] ?? noteText)(words)
    })
  }

  /** An idempotent producer. @param timeoutMs after which it gives a record up */
  async producer(place: Place, timeoutMs = 300_000): Promise<Producer> {
    const deliveries = new Deliveries()
    let isReady = false
    const tell = this.#begin(place, 'open', timeoutMs, ([type, ...words]) => {
      if (type === 'ready') isReady = true
      else if (type === 'ok') deliveries.acknowledged.set(words[0], Number(words[1]))
      else if (type === 'fail') deliveries.failed.set(words[0], words.slice(1).join(' '))
      else deliveries.fatal = words.join(' ')
    })
    await until(`${this.kind} has connected`, () => isReady)
    return {
      deliveries,
      send(value, partition = 0) {
        deliveries.sent.push(value)
        tell('send', place.topic, partition, value)
      },
      settle: () => until(`${this.kind} has all its responses`, () => deliveries.unsettled === 0),
      [Symbol.dispose]: () => tell('close'),
    }
  }

  /** A consumer that reads from the start, and adds to `records`. */
  follow(place: Place, partitions: number): Disposable & { records: LogRecord[] } {
    const records: LogRecord[] = []
    const tell = this.#begin(place, 'follow', partitions, ([, value, ...numbers]) => {
      const [partition, offset, timestamp] = numbers.map(Number)
      records.push({ partition, offset, timestamp, value })
    })
    return { records, [Symbol.dispose]: () => tell('close') }
  }

  /** The first offset of partition 0 at or after a time, or -1. */
  async offsetAt(place: Place, timestamp: number): Promise<number> {
    const found: string[] = []
    this.#begin(place, 'search', timestamp, ([, offset]) => found.push(offset))
    await until(`${this.kind} has an offset`, () => found.length > 0)
    return Number(found[0])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#ended
  }

  /** Sends the first command of a new ID. @returns a function that sends further ones */
  #begin(place: Place, verb: string, argument: number, listener: (words: string[]) => void) {
    const id = this.#listeners.length
    this.#notes.add(place.note)
    this.#listeners.push(words => {
      place.note({ type: 'report', client: this.kind, text: words.join(' ') })
      listener(words)
    })
    const tell = (...words: unknown[]) => void this.#child.stdin.write(`${id} ${words.join(' ')}\n`)
    tell(verb, place.servers, place.topic, argument)
    return tell
  }
}
