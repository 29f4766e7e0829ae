/** Works on many topics or partitions, some at a time. */
import { clock } from 'waymark/internal'
import { TURNS } from './turns.ts'

export const SLICE_ITEMS = 128
/** So many items begin in one step of the main thread. */
export const STEP_ITEMS = 256
/** A yield costs more than a cheap item, so the walks of each Fetch yield after so many. */
export const STRIDE_ITEMS = 16
/** The most items of inWindow() that are under way. */
export const WINDOW_ITEMS: number = 8 * STEP_ITEMS
/** A Turnstile counts this number of a caller's items as a further caller. */
const CALLER_ITEMS = 32

/** Synchronous work that yields after each item. A number says that it has done so many items. */
export type Walk<T = void> = Generator<number | undefined, T, undefined>

/**
 * Runs a walk, and pauses it whenever the turn is over. Anything may change during a pause. A walk
 * of less than STEP_ITEMS never pauses, and one that has not paused makes no promise.
 */
export function inTurns<T>(walk: Walk<T>): T | Promise<T> {
  const end = walkOn(walk)
  return end === undefined ? walkLater(walk) : end.value
}

/** As items.map(), by the rules of inTurns(). */
export function mapInTurns<T, R>(
  items: readonly T[],
  work: (item: T, index: number) => R,
): R[] | Promise<R[]> {
  return items.length < STEP_ITEMS ? items.map(work) : inTurns(mapping(items, work))
}

/** As items.map(), for `yield*` in a walk. */
export function* mapping<T, R>(items: Iterable<T>, work: (item: T, index: number) => R): Walk<R[]> {
  const results: R[] = []
  for (const item of items) {
    results.push(work(item, results.length))
    yield
  }
  return results
}

/** As items.filter(), for `yield*` in a walk. */
export function filtering<T, S extends T>(items: Iterable<T>, is: (item: T) => item is S): Walk<S[]>
export function filtering<T>(items: Iterable<T>, is: (item: T) => boolean): Walk<T[]>
export function* filtering<T>(items: Iterable<T>, is: (item: T) => boolean): Walk<T[]> {
  const kept: T[] = []
  let count = 0
  for (const item of items) {
    if (is(item)) kept.push(item)
    if (++count % STRIDE_ITEMS === 0) yield STRIDE_ITEMS
  }
  yield count % STRIDE_ITEMS
  return kept
}

/** Runs a walk without a pause. Only for work that is known to be short. */
export function atOnce<T>(walk: Walk<T>): T {
  for (;;) {
    const next = walk.next()
    if (next.done) return next.value
  }
}

/** For a loop that also awaits other things: `await pace.after()` pauses it as inTurns() does. */
export class Pace {
  #count = 0

  /** @returns undefined: go on now */
  after(items = 1): Promise<void> | undefined {
    this.#count += items
    if (this.#count < STEP_ITEMS) return undefined
    this.#count = 0
    return TURNS.hasTime() ? undefined : TURNS.later()
  }
}

/** The cost of a text, in items, for a walk that compares it with others. */
export function itemsIn({ length }: string): number {
  return 1 + (length >> 7)
}

/** As then(), but goes on at once if the value is no promise. */
export function andThen<T, R>(
  value: T | Promise<T>,
  next: (value: T) => R | Promise<R>,
): R | Promise<R> {
  return value instanceof Promise ? value.then(next) : next(value)
}

/** @returns undefined: the turn is over */
function walkOn<T>(walk: Walk<T>): { readonly value: T } | undefined {
  do {
    for (let count = 0; count < STEP_ITEMS; ) {
      const next = walk.next()
      if (next.done) return next
      count += next.value ?? 1
    }
  } while (TURNS.hasTime())
  return undefined
}

async function walkLater<T>(walk: Walk<T>): Promise<T> {
  for (;;) {
    await TURNS.later()
    const end = walkOn(walk)
    if (end !== undefined) return end.value
  }
}

/**
 * As Promise.all() of items.map(), but many items begin in several steps. None waits for the result
 * of another, so slow lookups overlap.
 * @param onBegun is called when the last item has begun
 */
export async function inSteps<T, R>(
  items: readonly T[],
  work: (item: T) => R | Promise<R>,
  onBegun?: () => void,
): Promise<R[]> {
  const steps: Promise<R[]>[] = []
  try {
    for (let at = 0; at < items.length; at += STEP_ITEMS) {
      if (at > 0) await TURNS.later()
      const step = Promise.all(items.slice(at, at + STEP_ITEMS).map(item => work(item)))
      // The failure is thrown below, some turns later.
      step.catch(() => {})
      steps.push(step)
    }
  } finally {
    onBegun?.()
  }
  return ([] as R[]).concat(...(await Promise.all(steps)))
}

/**
 * As inSteps(), but at most WINDOW_ITEMS are under way. Items that wait for the same thing go on in
 * one turn, so their number must be bounded.
 */
export async function inWindow<T, R>(
  items: readonly T[],
  work: (item: T) => R | Promise<R>,
): Promise<R[]> {
  if (items.length <= STEP_ITEMS) {
    const begun = items.map(item => work(item))
    // Promise.all() would make a promise for each result.
    return begun.some(one => one instanceof Promise) ? await Promise.all(begun) : (begun as R[])
  }
  const results: R[] = []
  const steps: Promise<R[]>[] = []
  for (let at = 0; at < items.length; at += STEP_ITEMS) {
    if (at >= WINDOW_ITEMS) results.push(...(await (steps.shift() as Promise<R[]>)))
    if (at > 0) await TURNS.later()
    const step = Promise.all(items.slice(at, at + STEP_ITEMS).map(item => work(item)))
    // The failure is thrown some turns later.
    step.catch(() => {})
    steps.push(step)
  }
  return results.concat(...(await Promise.all(steps)))
}

/**
 * The items of a slice share the metastore's round trips, and the registry's writes. Clients get a
 * turn between two slices.
 * @param isOver true: no further slice begins
 * @returns the results in the order of the items
 */
export async function inSlices<T, R>(
  items: Iterable<T>,
  work: (item: T, index: number) => Promise<R>,
  isOver?: () => boolean,
): Promise<R[]> {
  const results: R[] = []
  const slice: Promise<R>[] = []
  for (const item of items) {
    if (slice.length === SLICE_ITEMS) {
      results.push(...(await Promise.all(slice.splice(0))))
      await TURNS.later()
      if (isOver?.()) break
    }
    slice.push(work(item, results.length + slice.length))
  }
  return results.concat(await Promise.all(slice))
}

/**
 * Spreads callers that wake together over several steps. The time cannot tell them to wait: all of
 * them would ask before the first has done its work.
 */
export class Turnstile {
  /** The callers of the newest slice of this turn. */
  #count = 0
  /** Lets that slice go on. */
  #step: Promise<void> | undefined

  /**
   * @param items that the caller will walk through
   * @returns undefined: go on now. Callers of different turns may overtake each other
   */
  pass(items = 0): Promise<void> | undefined {
    if (this.#count === 0) clock.setImmediate(this.#reset)
    else if (this.#count >= SLICE_ITEMS) {
      this.#count = 0
      this.#step = TURNS.later()
    }
    this.#count += 1 + Math.floor(Math.min(items, STEP_ITEMS) / CALLER_ITEMS)
    return this.#step
  }

  readonly #reset = (): void => {
    this.#count = 0
    this.#step = undefined
  }
}

/** For requests that one event wakes, such as a commit or a read of the registry. */
export const WOKEN: Turnstile = new Turnstile()
