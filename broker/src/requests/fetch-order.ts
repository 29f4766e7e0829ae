/**
 * The order in which a fetch's partitions share its bytes. A client that lowers the limit itself
 * also rotates its partitions. When the broker lowers it, for a quota or for its memory, the client
 * cannot know that its last partitions get nothing. So the connection's next fetch begins with the
 * first partition that the broker's limit has cut short. The response keeps the request's order.
 */
import { STRIDE_ITEMS, type Walk } from '../base/in-slices.ts'
import type { Client } from './context.ts'
import type { Reading } from './fetch-reading.ts'

/** By connection. */
const firsts = new WeakMap<object, { topicId: string | undefined; partition: number }>()

/** @param cut undefined: the broker's limit has cut no partition short */
export function noteCut({ connection }: Client, cut: Reading | undefined): void {
  if (connection === undefined) return
  if (cut === undefined) firsts.delete(connection)
  else firsts.set(connection, { topicId: cut.topic?.topicId, partition: cut.wanted.partition })
}

export function* inFairOrder({ connection }: Client, readings: Reading[]): Walk<Reading[]> {
  const first = connection && firsts.get(connection)
  if (first === undefined) return readings
  for (const [i, { topic, wanted }] of readings.entries()) {
    if (wanted.partition === first.partition && topic?.topicId === first.topicId) {
      return readings.slice(i).concat(readings.slice(0, i))
    }
    if ((i + 1) % STRIDE_ITEMS === 0) yield STRIDE_ITEMS
  }
  return readings
}
