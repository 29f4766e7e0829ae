/** Starts a broker in this process, and passes one message. */
import { Broker } from '../brokers/measured-broker.ts'
import { passMessage } from './kafkajs-message.ts'

export interface FirstMessage {
  /** From Broker.start() on: until it has resolved, and until the message was there. */
  readonly startedMs: number
  readonly consumedMs: number
  /** Resident memory of the process: before the client has run, and at the end. */
  readonly brokerBytes: number
  readonly residentBytes: number
  readonly value: string
}

const startedAt = performance.now()
const broker = await Broker.start()
const startedMs = performance.now() - startedAt
const brokerBytes = process.memoryUsage.rss()

const answer = await passMessage(broker.address, (value): FirstMessage => {
  const consumedMs = performance.now() - startedAt
  return { startedMs, consumedMs, brokerBytes, residentBytes: process.memoryUsage.rss(), value }
})
process.send?.(answer)
await broker.close()
