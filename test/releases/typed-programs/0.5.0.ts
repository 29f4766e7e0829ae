/** Programs of 0.5.0: types that are inferred from a caught error, and casts of its details. */
import { MetastoreError } from 'waymark'

export function reassign(error: unknown, other: MetastoreError): unknown {
  if (!(error instanceof MetastoreError)) return undefined
  let last = error
  if (last.retryable) last = other
  return last
}

export function collect(error: unknown, other: MetastoreError): void {
  if (!(error instanceof MetastoreError)) return
  const all = [error]
  all.push(other)
  new Set([error]).add(other)
  new Map([['first', error]]).set('second', other)
  const state = { error }
  state.error = new MetastoreError('CLOSED', 'closed')
}

export function filter(errors: unknown[], other: MetastoreError): boolean {
  return errors.filter(error => error instanceof MetastoreError).includes(other)
}

export function inferResult(other: MetastoreError): unknown {
  const known = (error: unknown) => (error instanceof MetastoreError ? error : undefined)
  return other satisfies ReturnType<typeof known>
}

export function castDetails(error: unknown): unknown {
  if (!(error instanceof MetastoreError)) return undefined
  if (error.code === 'NEWER_FORMAT') return error.details as Record<string, unknown>
  if (error.code === 'CORRUPTION') return error.details as Record<string, unknown>
  if (error.code === 'OVERLOADED') return error.details as { retryAfterMs: number }
  return error.details as object
}

export function excludeErrors(outcome: MetastoreError | string): string {
  return outcome instanceof MetastoreError ? outcome.code : outcome
}
