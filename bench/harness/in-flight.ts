/** Callers that keep a number of calls under way. */
import { setTimeout as sleep } from 'node:timers/promises'

const TICK_MS = 1

/** A Round. */
export interface Calls {
  operations: number
  elapsedMs: number
  /** In the order in which the calls ended. */
  latenciesMs: number[]
}

/** Makes `count` calls in order: each of `inFlight` callers goes on when it is answered. */
export async function callInFlight(
  count: number,
  inFlight: number,
  call: (i: number) => Promise<unknown>,
): Promise<Calls> {
  const latenciesMs: number[] = []
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < count) {
      const calledAt = performance.now()
      await call(next++)
      latenciesMs.push(performance.now() - calledAt)
    }
  }
  const startedAt = performance.now()
  await Promise.all(Array.from({ length: inFlight }, caller))
  return { operations: count, elapsedMs: performance.now() - startedAt, latenciesMs }
}

/**
 * Begins `count` calls in order, so many a second, and none while `inFlightMax` are under way: then
 * they are behind, and those that are due follow at once.
 */
export async function callAtRate(
  count: number,
  ratePerSecond: number,
  call: (i: number) => Promise<unknown>,
  inFlightMax: number = count,
): Promise<Calls> {
  const latenciesMs: number[] = []
  const underWay = new Set<Promise<void>>()
  const one = async (i: number): Promise<void> => {
    const calledAt = performance.now()
    await call(i)
    latenciesMs.push(performance.now() - calledAt)
  }
  const startedAt = performance.now()
  for (let begun = 0; begun < count; await sleep(TICK_MS)) {
    const due = Math.min(count, ((performance.now() - startedAt) * ratePerSecond) / 1000)
    for (; begun < due && underWay.size < inFlightMax; begun++) {
      const made = one(begun).finally(() => underWay.delete(made))
      underWay.add(made)
    }
  }
  await Promise.all(underWay)
  return { operations: count, elapsedMs: performance.now() - startedAt, latenciesMs }
}
