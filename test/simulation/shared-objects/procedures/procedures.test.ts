/**
 * Goal: whatever slip an operator makes, no acknowledged write goes without a refusal or a warning
 * before it, and no command takes the leader from a shard that had one. After an alarm, its advice
 * brings back every write. The manual's procedures get no alarm.
 * Method: whole nodes in virtual time. Each slip has seeds of its own, and further seeds draw three
 * in a row. WAYMARK_SLIP_SEEDS runs more seeds of each.
 * @slow
 */
import { test } from 'node:test'
import { runSeeds, seedCount } from '../../../support/seeds.ts'
import { withTranscript } from '../../core/failure.ts'
import { type Episode, simulateProcedures } from './simulation.ts'

type Least = Partial<Record<'alarms' | 'harmless' | 'healthy', number>>

function testSeeds(
  title: string,
  episodes: Episode[] | undefined,
  all: number,
  least: Least,
  failedBefore: number[] = [],
): void {
  test(title, () =>
    runSeeds({
      count: seedCount('WAYMARK_SLIP_SEEDS', all),
      failedBefore,
      least: least as Required<Least>,
      run: seed => withTranscript(simulateProcedures(seed, episodes)),
    }),
  )
}

const ALARMS = { alarms: 0 }
const HEALTHY = { healthy: 1 }
const BOTH = { alarms: 0.3, harmless: 0 }

testSeeds('volumes return from snapshots', ['revertVolumes'], 40, BOTH)
testSeeds('any relative retires any other', ['retireAnyRelative'], 40, BOTH)
testSeeds('members change beside a dead one', ['changeBesideDead'], 40, BOTH, [719678760])
testSeeds('the survivor of a lost quorum shuts down', ['loseQuorum'], 15, { harmless: 0 })
testSeeds('nodes start without their volumes', ['forgetVolumes'], 5, ALARMS)
testSeeds('nodes start after a killed restore', ['killRestore'], 30, ALARMS)
testSeeds('members start on an outdated copy of the bucket', ['startOnOutdatedCopy'], 25, ALARMS)
testSeeds('members switch buckets in a rolling restart', ['switchWhileRunning'], 15, ALARMS)
testSeeds('a node stays on the old bucket', ['leaveOneBehind'], 20, ALARMS)
testSeeds('a partial copy of the bucket is not restored', ['restorePartialCopy'], 5, ALARMS)
testSeeds(
  "the manual's procedures get no alarm",
  ['followManual', 'followManual'],
  30,
  HEALTHY,
  [719678740],
)
testSeeds('one slip follows another', undefined, 30, ALARMS)
