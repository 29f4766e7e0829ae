/** The faults that end the lives of a node, one after the other. */
import type { Dice } from '../../support/dice.ts'

/**
 * After 'kill', 'close' and both errors, the process restarts on the running machine. 'reboot'
 * closes the node, and shuts the machine down in order. 'disk error' fails a call of any kind.
 */
export type Blow = 'power cut' | 'kill' | 'close' | 'reboot' | 'failed sync' | 'disk error'

export interface Fault {
  readonly blow: Blow
  /**
   * 'start': at a step of the start. 'open': a time after the start has ended. 'freeing': at a step
   * after the full disk has rejected a write. 'close': at a step of close().
   */
  readonly during: 'start' | 'open' | 'freeing' | 'close'
  /**
   * The number of that step. A step is a call to the disk; in a start, a kill or a power cut also
   * counts requests to the bucket and messages.
   */
  readonly step: number
  /** If the step has not come by so long after the node is open, the fault strikes then. */
  readonly afterOpenMs: number
}

const SUDDEN: readonly Blow[] = ['power cut', 'power cut', 'kill', 'failed sync', 'disk error']
const ALL: readonly Blow[] = [...SUDDEN, 'failed sync', 'close', 'reboot']
/** About the steps of a start that finds a cluster in dataDir, and of one that makes it. */
export const START_STEPS = { reopening: 70, first: 130 } as const

export function faultOfStart(dice: Dice, stepsMax: number): Fault {
  const blow = dice.pick(SUDDEN)
  // About every eighth step is a sync.
  const step = dice.whole(1, blow === 'failed sync' ? stepsMax >> 3 : stepsMax)
  return { blow, during: 'start', step, afterOpenMs: 500 }
}

export function faultWhileOpen(dice: Dice, blow: Blow = dice.pick(ALL)): Fault {
  return { blow, during: 'open', step: 1, afterOpenMs: dice.between(0, dice.pick([100, 1200])) }
}

export function faultWhileFreeing(dice: Dice): Fault {
  const step = dice.whole(1, dice.pick([10, 60]))
  return { blow: dice.pick(SUDDEN), during: 'freeing', step, afterOpenMs: 3000 }
}

export function faultWhileClosing(dice: Dice): Fault {
  return { ...faultWhileOpen(dice, dice.pick(SUDDEN)), during: 'close', step: dice.whole(1, 12) }
}

/** One to three faults, of which each strikes the recovery from the last, or soon after it. */
export function followingFaults(dice: Dice): Fault[] {
  return Array.from({ length: dice.whole(1, 3) }, () => {
    if (dice.chance(50)) return faultOfStart(dice, START_STEPS.reopening)
    return dice.chance(20) ? faultWhileClosing(dice) : faultWhileOpen(dice)
  })
}
