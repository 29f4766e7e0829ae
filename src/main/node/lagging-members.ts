/**
 * Finds the members that are catching up. A count of entries cannot tell: a few large ones take
 * minutes, and under load a far replica always lacks many. So a member keeps up if it soon has the
 * writes that are committed now. The reports of all releases have the sequences for that.
 */
import { pollUntil } from '../base/waits.ts'
import { type NodeReport, shardOverviews } from './overview.ts'

const POLL_MS = 25
const POLL_MS_MAX = 200

/**
 * @param reportsOf asks these members again, and returns the reports that arrive
 * @returns the members that, after `timeoutMs`, still lack writes that `reports` name as committed
 */
export async function laggingMembers(
  reports: readonly NodeReport[],
  reportsOf: (nodeIds: readonly number[]) => Promise<NodeReport[]>,
  timeoutMs: number,
): Promise<number[]> {
  const led = shardOverviews(reports).filter(({ leader }) => leader !== null)
  const lacksWrites = ({ status }: NodeReport): boolean =>
    led.some(
      ({ shard, replicas, committedSequence }) =>
        replicas.some(({ nodeId }) => nodeId === status.nodeId) &&
        status.shards[shard].committedSequence < committedSequence,
    )
  const lagging = new Set(reports.filter(lacksWrites).map(({ status }) => status.nodeId))
  const askAgain = async (): Promise<boolean> => {
    for (const report of await reportsOf([...lagging])) {
      if (!lacksWrites(report)) lagging.delete(report.status.nodeId)
    }
    return lagging.size === 0
  }
  if (lagging.size > 0) {
    await pollUntil(askAgain, { everyMs: POLL_MS, everyMsMax: POLL_MS_MAX, timeoutMs })
  }
  return [...lagging]
}
