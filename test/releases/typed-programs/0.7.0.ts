/** Programs of 0.7.0: the remedies that the upgrade page gives for programs of 0.5.0. */
import { MetastoreError } from 'waymark'

export function reassignAfterCheck(error: unknown, other: MetastoreError): unknown {
  if (!(error instanceof MetastoreError) || error.code !== 'CONFLICT') return undefined
  let last: MetastoreError = error
  if (other.retryable) last = other
  return last
}

export function ownDetails(error: unknown): string | undefined {
  if (!(error instanceof MetastoreError) || error.code !== 'OVERLOADED') return undefined
  return ((error as MetastoreError).details as { tenant: string }).tenant
}

const Base: new (...args: ConstructorParameters<typeof MetastoreError>) => MetastoreError =
  MetastoreError

export class Retryable extends Base {
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof MetastoreError && value.retryable
  }
}
