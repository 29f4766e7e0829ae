/** The one order of all work on the bucket. main/threads/io-places.ts has the limits of each. */
import type { Priority } from '../api.ts'

/** The most urgent first. Rings and members' requests carry the position in this list. */
export const PRIORITIES: readonly Priority[] = ['write', 'read', 'backlog', 'upkeep']

/** The position in PRIORITIES: a lower one is more urgent. */
export function rankOf(priority: Priority): number {
  return PRIORITIES.indexOf(priority)
}

/** One value for each priority. */
export function byPriority<T>(make: () => T): Record<Priority, T> {
  return { write: make(), read: make(), backlog: make(), upkeep: make() }
}
