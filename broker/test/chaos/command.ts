/** The parts that the commands of long runs share. */

/** A new seed, as the default of a flag. */
export const ANY_SEED: string = String(1 + Math.floor(Math.random() * 1_000_000))

/** @throws Error naming the flag */
export function numberFlag(name: string, text: string, least: number, most: number): number {
  const value = Number(text)
  if (value >= least && value <= most) return value
  throw new Error(`--${name} must be a number from ${least} to ${most}, not ${text}`)
}
