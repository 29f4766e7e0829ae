/**
 * A flaw is a mistake in a config with which an earlier release has served safely. A start warns of
 * it, and `--check` fails.
 */
import { invalidRequest } from '../../codec/errors.ts'

/** @param message names the field */
export type OnFlaw = (message: string) => void

/** @throws INVALID_REQUEST */
export function refuseFlaw(message: string): void {
  throw invalidRequest(message)
}
