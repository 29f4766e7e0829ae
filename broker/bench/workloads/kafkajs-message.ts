/** Produces and consumes one message with kafkajs, as a test of an application does. */
import { type EachMessageHandler, Kafka, logLevel } from 'kafkajs'

export const MESSAGE = 'message'
/** A broker that is not ready is asked again soon: the pauses must not count against it. */
const RETRY = { initialRetryTime: 10, maxRetryTime: 20, retries: 3000 }

/** @param onConsumed called at that moment; the clients disconnect afterwards */
export async function passMessage<T>(
  address: string,
  onConsumed: (value: string) => T | Promise<T>,
): Promise<T> {
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, retry: RETRY })
  const producer = kafka.producer({ retry: RETRY })
  await producer.connect()
  await producer.send({ topic: 'first', messages: [{ value: MESSAGE }] })
  const consumer = kafka.consumer({ groupId: 'first', retry: RETRY, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic: 'first', fromBeginning: true })
  const result = await new Promise<T>((resolve, reject) => {
    const eachMessage: EachMessageHandler = async ({ message }) =>
      resolve(onConsumed(String(message.value)))
    consumer.run({ eachMessage }).catch(reject)
  })
  await Promise.all([producer.disconnect(), consumer.disconnect()])
  return result
}
