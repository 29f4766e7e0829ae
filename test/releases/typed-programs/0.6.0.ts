/** Programs of 0.6.0: a test of `code` narrows the details of a caught error. */
import {
  type CorruptionPlace,
  MetastoreError,
  type NewerFormat,
  type TypedMetastoreError,
} from 'waymark'

export function retryAfterMs(error: unknown): number | undefined {
  if (!(error instanceof MetastoreError) || error.code !== 'OVERLOADED') return undefined
  // @ts-expect-error: it belongs to CONFLICT
  error.details?.leaderTerm
  return error.details?.retryAfterMs
}

export function failedShards(error: Error): number[] | undefined {
  if (!(error instanceof MetastoreError) || error.code !== 'PARTIAL_FAILURE') return undefined
  return error.details?.outcomes.filter(one => one.error?.retryable).map(({ shard }) => shard)
}

export function widen(error: TypedMetastoreError): MetastoreError {
  return error
}

export interface Incident extends CorruptionPlace, NewerFormat {
  host: string
}

export function coverAllCodes(error: unknown): boolean {
  if (!(error instanceof MetastoreError)) return false
  switch (error.code) {
    case 'MISSING_PARTITION':
    case 'OUT_OF_RANGE':
    case 'INVALID_REQUEST':
    case 'CONFLICT':
    case 'OVERLOADED':
    case 'UNAVAILABLE':
    case 'INDETERMINATE':
    case 'CORRUPTION':
    case 'PARTIAL_FAILURE':
    case 'READ_ONLY':
    case 'CLOSED':
    case 'NEWER_FORMAT':
      return true
    default:
      return error satisfies never
  }
}

declare module 'waymark' {
  interface CorruptionPlace {
    readonly host?: string
  }
  interface NewerFormat {
    readonly advice?: string
  }
}

export function hostOf(error: unknown): string | undefined {
  if (!(error instanceof MetastoreError) || error.code !== 'NEWER_FORMAT') return undefined
  return error.details?.host ?? error.details?.advice
}
