/**
 * Draws a case from a seed. Producers, replays, a consumer with pauses, maintenance and a close()
 * share one link, which is thin or throttles.
 */
import { Dice } from '../../../test/support/dice.ts'
import type { Case } from './cases.ts'
import { DEFAULTS, type Scenario } from './scenario.ts'

/** The buffers of the store, and those that a broker keeps for reuse. */
const OTHER_MIB = 64

export function drawCase(seed: number): Case {
  const dice = new Dice(seed)
  const broker = seed % 2 === 1 ? 'log' : 'own'
  const isThrottled = dice.chance(30)
  // The rate that the bucket can carry. All sizes follow it, so a thin link costs little CPU time.
  const rateMBs = dice.pick([0.25, 0.4, 0.6])
  const client = dice.pick(['java', 'java', 'librdkafka'] as const)
  const width = dice.pick([2, 4, 8])
  const producers = client === 'java' ? dice.whole(10, 30) : dice.whole(30, 60)
  // The link takes so long for one batch of each partition.
  const roundS = isThrottled ? dice.between(2, 4) : dice.between(4, 12)
  const drawn: Partial<Scenario> = {
    ...{ seed, broker, client, width, producers, idempotent: dice.chance(65) },
    ...{ shards: dice.pick([1, 3, 4]), sharedObjects: dice.chance(70) },
    // A new GET may wait for a cache full of others.
    ...{ bufferMiB: dice.pick([16, 128]), cacheMiB: Math.round(dice.pick([20, 32]) * rateMBs) },
    ...dice.pick([{}, {}, { putMs: 300, getMs: 150 }]),
    ...(isThrottled
      ? { requestsPerS: dice.whole(6, 10), linkMBs: 4 * rateMBs, offerMBs: rateMBs }
      : { linkMBs: rateMBs, offerMBs: dice.pick([1.5, 2, 3]) * rateMBs }),
    ...{ queued: dice.pick([5, 6]), warmS: 40, loadS: 80, closes: dice.chance(60) },
    // The retries of one throttled PUT can take 10 s, which would be a third of a rate over 30 s.
    ...{ calmMBs: 0.2 * rateMBs, calmS: 60, longerS: isThrottled ? 60 : 0 },
    ...{ replays: dice.whole(2, 5), replayWidth: dice.whole(2, 4), backlog: 16 },
    ...{ backlogBytes: rateMBs * 500_000, backlogSharing: dice.pick([1, 1, 4]) },
    ...{ pauseMs: dice.pick([2000, 5000, 10_000]) },
    // While the bucket throttles, maintenance may make only one request in three seconds.
    crumbs: dice.whole(20, isThrottled ? 22 : 50),
    crumbWidth: dice.whole(1, isThrottled ? 1 : 3),
  }
  // Idempotent librdkafka has five batches in flight, however many partitions it has. They must last
  // for an acknowledgement, for which a throttled log needs a second and up to 16 requests.
  const isNarrow = broker === 'log' && isThrottled && client === 'librdkafka' && drawn.idempotent
  const batchBytes = Math.round((roundS * rateMBs * 1e6) / (producers * (isNarrow ? 2 : width)))
  const { bufferMiB, cacheMiB, closes, calmMBs } = { ...DEFAULTS, ...drawn }
  return {
    scenario: { ...drawn, batchBytes },
    least: {
      // The broker's upkeep also rewrites what the producers write.
      ...{ ackedMBs: (broker === 'own' ? 0.6 : 0.7) * rateMBs, fairness: 0.3 },
      calmAckedMBs: 0.8 * calmMBs,
      // Its round also has all that the producers write, so it cannot end during the load.
      ...(broker === 'own' && { upkeepMBs: 0.01 * rateMBs }),
    },
    most: {
      ...{ timeouts: 0, stallMs: 60_000, drainMs: 90_000 },
      ...{ replayStallMs: 90_000, pausedStallMs: 75_000, roundErrors: 0 },
      ...(broker === 'log' && { mergeMs: 75_000 }),
      ...(closes && { closeMs: 30_000, dropped: 0 }),
      ...{ heldMiB: bufferMiB + 2 * cacheMiB + OTHER_MIB },
    },
  }
}
