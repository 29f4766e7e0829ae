/** Produces and consumes one message with kafkajs, as a test of an application does. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type EachMessageHandler, Kafka, type KafkaJSError, logLevel } from 'kafkajs'

export const MESSAGE = 'message'
/** A broker that is not ready is asked again soon: the pauses must not count against it. */
const RETRY = { initialRetryTime: 10, maxRetryTime: 20, retries: 3000 }

type OnConsumed<T> = (value: string) => T | Promise<T>

/** @param onConsumed called at that moment; the clients disconnect afterwards */
export async function passMessage<T>(address: string, onConsumed: OnConsumed<T>): Promise<T> {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, retry: RETRY })
  const producer = kafka.producer({ retry: RETRY })
  try {
    await producer.connect()
    await producer.send({ topic: 'first', messages: [{ value: MESSAGE }] })
    for (let retries = 0; ; retries++) {
      try {
        return await consume(kafka, onConsumed)
      } catch (error) {
        if (!(error as KafkaJSError).retriable || retries === RETRY.retries) throw error
      }
      await sleep(RETRY.initialRetryTime)
    }
  } finally {
    await producer.disconnect()
  }
}

/**
 * Rejects when the consumer crashes, as it does while Kafka's coordinator is loading. kafkajs must
 * not restart it this soon: the end of the old socket can then close the new one, and if that hits
 * FindCoordinator, the consumer stops for good.
 */
async function consume<T>(kafka: Kafka, onConsumed: OnConsumed<T>): Promise<T> {
  const retry = { ...RETRY, restartOnFailure: async (): Promise<boolean> => false }
  const consumer = kafka.consumer({ groupId: 'first', retry, maxWaitTimeInMs: 100 })
  try {
    await consumer.connect()
    await consumer.subscribe({ topic: 'first', fromBeginning: true })
    return await new Promise<T>((resolve, reject) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
      const eachMessage: EachMessageHandler = async ({ message }) =>
        resolve(onConsumed(String(message.value)))
      consumer.run({ eachMessage }).catch(reject)
    })
  } finally {
    await consumer.disconnect()
  }
}
