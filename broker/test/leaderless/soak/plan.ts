/** The length and the topics of a soak. */

export interface Topic {
  /** The records a second of each partition. Record n has the timestamp `startMs` + n / rate. */
  readonly rates: readonly number[]
  readonly limits: { readonly retentionMs?: number; readonly retentionBytes?: number }
}

export const PARTITIONS = 24
export const VALUE_BYTES = 2000
/** A busy partition gets more than the default limit during one round trip. */
export const BATCH_BYTES: number = 4 * 1024 * 1024
export const FULL_MINUTES = 20
export const MINUTES: number = setting('WAYMARK_SOAK_MINUTES') ?? FULL_MINUTES
/** A minute of the full run. A shorter run shrinks its schedule and its retention alike. */
export const STEP_MS: number = (60_000 * MINUTES) / FULL_MINUTES

/** The period of retention and levelling. */
export const UPKEEP_MS: number = Math.round(STEP_MS / 3)

export type Topics = Readonly<Record<string, Topic>>

const BRIEF = { retentionMs: Math.round(1.5 * STEP_MS) }

/** The topics share objects, so those that keep their records leave the objects sparse. */
export function topicsAt(bytesASecond: number): Topics {
  return {
    brief: { rates: ratesOf(0.75 * bytesASecond), limits: BRIEF },
    longer: {
      rates: ratesOf(0.045 * bytesASecond),
      limits: { retentionMs: Math.round(5 * STEP_MS) },
    },
    sized: {
      rates: ratesOf(0.2 * bytesASecond),
      limits: { retentionBytes: Math.round((0.02 * bytesASecond * STEP_MS) / 1000) },
    },
    kept: { rates: ratesOf(0.005 * bytesASecond), limits: {} },
  }
}

/** The overload adds these one by one, and each doubles the total rate. */
export function extraTopicsAt(bytesASecond: number): Topics[] {
  return [1, 2, 4, 8, 16, 32, 64].map(share => ({
    [`extra-${share}`]: { rates: ratesOf(share * bytesASecond), limits: BRIEF },
  }))
}

/** The steps at the rate at which the goodput has stopped rising. */
export const OVERLOAD_STEPS = 5
/** kafkajs writes this topic, which keeps all its records. */
export const ORDERS = 'orders'

/** The first four partitions each get five times as much as another. */
function ratesOf(bytesASecond: number): number[] {
  const weights = Array.from({ length: PARTITIONS }, (_, partition) => (partition < 4 ? 5 : 1))
  const total = weights.reduce<number>((sum, weight) => sum + weight, 0)
  return weights.map(weight => (bytesASecond * weight) / total / VALUE_BYTES)
}

export function setting(name: string): number | undefined {
  if (process.env[name] === undefined) return undefined
  const value = Number(process.env[name])
  if (!(Number.isFinite(value) && value > 0)) throw new Error(`${name} must be a positive number`)
  return value
}
