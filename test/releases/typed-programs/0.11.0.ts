/** Programs of 0.11.0. */
import type { Metastore, TopicPartition } from 'waymark'
import { LeaderlessLog } from 'waymark/leaderless'

export async function stamp(store: Metastore, tp: TopicPartition, batch: Buffer): Promise<number> {
  await using log = new LeaderlessLog(store, { closeTimeoutMs: 5000 })
  return (await log.produce(tp, batch, { batchBytesMax: 4096, logAppendTime: true })).baseOffset
}
