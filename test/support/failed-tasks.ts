import type { TestContext } from 'node:test'
import { IoPool } from '../../src/main/threads/io-pool.ts'

/**
 * Watches the tasks of all I/O pools. A task that close() has ended fails with CLOSED; one that
 * close() has waited for until its deadline fails with UNAVAILABLE.
 * @returns a function that waits for all tasks so far, and tells the codes of those that failed
 */
export function watchFailedTasks(t: TestContext): () => Promise<Set<string>> {
  const { mock } = t.mock.method(IoPool.prototype, 'run')
  return async () => {
    const outcomes = await Promise.allSettled(mock.calls.map(({ result }) => result))
    return new Set(outcomes.flatMap(one => (one.status === 'rejected' ? [one.reason.code] : [])))
  }
}
