/** The samples of a soak, and the rule by which they level off. */

export interface Sample {
  readonly seconds: number
  /** Acknowledged so far. */
  readonly batches: number
  readonly residentBytes: number
  /** All files of the bucket, also the metastore's. Hard links to one file count once. */
  readonly objects: number
  readonly bucketBytes: number
  /** The batches that consumers can read. */
  readonly aliveBytes: number
  /** The processor time of the broker and of its clients so far. */
  readonly cpuSeconds: number
}

const MEASURES = {
  residentBytes: 'resident memory',
  objects: 'the number of objects',
  bucketBytes: 'the size of the bucket',
} as const
const GROWTH_MAX = 1.1

export interface Trend {
  readonly levelsOff: boolean
  readonly text: string
}

export const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`

export function sampleText(sample: Sample): string {
  const { seconds, batches, residentBytes, objects, bucketBytes, aliveBytes, cpuSeconds } = sample
  return [
    `${seconds.toFixed()} s: ${batches} batches`,
    `memory ${megabytes(residentBytes)}`,
    `${objects} objects`,
    `bucket ${megabytes(bucketBytes)}`,
    `alive ${megabytes(aliveBytes)}`,
    `CPU ${cpuSeconds.toFixed()} s`,
  ].join(', ')
}

/**
 * A measure levels off if its lower quartile in the last quarter of the samples is at most 10 %
 * above its upper quartile in the second quarter. A leak lifts all samples; a stall of the machine
 * lifts only some. Garbage grows with the rate, so a faster last quarter may have that much more.
 */
export function trendsOf(samples: readonly Sample[]): Trend[] {
  const quarter = Math.floor(samples.length / 4)
  if (quarter < 2) throw new Error(`${samples.length} samples are too few for a trend`)
  const [early, late] = [samples.slice(quarter, 2 * quarter), samples.slice(-quarter)]
  const growthMax = GROWTH_MAX * Math.max(1, rateOf(late) / rateOf(early))
  return Object.entries(MEASURES).map(([key, name]) => {
    const measure = key as keyof typeof MEASURES
    const sorted = (part: Sample[]): number[] => part.map(one => one[measure]).sort((a, b) => a - b)
    const [before, after] = [sorted(early)[(3 * quarter) >> 2], sorted(late)[quarter >> 2]]
    const levelsOff = after <= growthMax * before
    const [from, to] = [before, after].map(measure === 'objects' ? String : megabytes)
    const growth = `${(after / before).toFixed(2)} times, at most ${growthMax.toFixed(2)}`
    return {
      levelsOff,
      text: `${name} ${levelsOff ? 'levels off' : 'grows'}: ${from}, then ${to} (${growth})`,
    }
  })
}

function rateOf(part: readonly Sample[]): number {
  const [first, last] = [part[0], part[part.length - 1]]
  return (last.batches - first.batches) / (last.seconds - first.seconds)
}
