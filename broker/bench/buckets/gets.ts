/** The workload `gets`: the CPU time of ranges of each size, beside Node's HTTP client alone. */
import { type Build, casesOfBuilds } from '../../../bench/harness/build.ts'
import { type Flag, UsageError } from '../../../bench/harness/flags.ts'
import type { Case } from '../../../bench/harness/measure.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import type { Way } from './ranges.ts'
import type { Subject } from './subject.ts'

const KIB = 1024
const MIB = 1024 * KIB
/** A round has so many gets, or so many bytes. */
const ROUND_GETS = 300
const ROUND_BYTES = 128 * MIB
/** So many small gets come first, so that V8 has compiled their code. */
const WARM_UP_GETS = 1500

export const SIZES_FLAG: Flag<readonly number[]> = {
  about: 'of the ranges of `gets`, in KiB',
  value: 'LIST',
  byDefault: [1, 32, 128, 256, 512, 768, 1024, 8192],
  small: [8],
  parse(text) {
    if (!/^[1-9]\d{0,4}(,[1-9]\d{0,4})*$/.test(text)) {
      throw new UsageError(`--sizes must be whole numbers from 1 to 99999, not ${text}`)
    }
    return text.split(',').map(Number)
  },
}

interface Scene {
  readonly bucket: string
  readonly sizes: readonly number[]
  readonly builds: readonly Build[]
  /** One for each build. */
  readonly subjects: readonly Subject[]
  readonly bare: Subject
}

export async function measureGets(run: Run, scene: Scene): Promise<void> {
  const { bucket, sizes, builds, subjects, bare } = scene
  const prepare = async (subject: Subject, ...ways: Way[]): Promise<void> => {
    for (const way of ways) {
      await subject.call('putObject', way, Math.max(...sizes) * KIB + MIB)
      await subject.call('getRanges', way, run.isSmall ? 1 : WARM_UP_GETS / ways.length, 8 * KIB)
    }
  }
  for (const subject of subjects) await prepare(subject, 'get', 'into')
  await prepare(bare, 'bare')
  for (const kibibytes of sizes) {
    const sizeBytes = kibibytes * KIB
    const count = run.isSmall ? 20 : Math.min(ROUND_GETS, Math.ceil(ROUND_BYTES / sizeBytes))
    const caseOf = (subject: Subject, way: Way): Case => ({
      ...{ workload: 'gets', unit: 'gets', operationBytes: sizeBytes },
      variant: `${kibibytes} KiB${way === 'into' ? ' into shared memory' : ''}, ${bucket}`,
      run: () =>
        subject.measure(() => subject.call('getRanges', way, count, sizeBytes).then(() => count)),
    })
    const ofBuild = (_: Build, at: number): Case[] => [
      caseOf(subjects[at], 'get'),
      caseOf(subjects[at], 'into'),
    ]
    const peer = { ...caseOf(bare, 'bare'), store: 'bare HTTP' }
    await run.measure(...casesOfBuilds(builds, ofBuild), peer)
  }
}
