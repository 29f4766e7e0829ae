/** Shares a read of the metastore among scrapes, for longer the more it has cost. */
import { SharedResult } from '../base/shared-result.ts'

/** A survey of up to so many rows is made again for each scrape. */
const FEW_ROWS = 1000
/** A larger one is kept so long for each row: many times what the row has cost. */
const KEPT_MS_A_ROW = 2
/** A scrape waits so long for a survey, and then takes the one before. */
const PATIENCE_MS = 2000

export interface Surveyed {
  /** The rows that were read for this result. */
  readonly rows: number
}

/** A survey that fails has no result: a missing value is better than one that never changes. */
export function sharedSurvey<T extends Surveyed>(
  read: () => Promise<T>,
  onFailure: (error: unknown) => void,
): SharedResult<T | undefined> {
  const keptMsOf = ({ rows }: Surveyed = { rows: 0 }): number =>
    rows > FEW_ROWS ? rows * KEPT_MS_A_ROW : 0
  const attempt = (): Promise<T | undefined> => read().catch(error => void onFailure(error))
  return new SharedResult<T | undefined>(attempt, keptMsOf, PATIENCE_MS)
}
