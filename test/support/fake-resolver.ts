/**
 * Replaces this thread's resolver, so that no query leaves the process. The real one does not come
 * back, because an SDK may retry after the end of its test.
 */
import dns, { type LookupOptions } from 'node:dns'
import { isIP } from 'node:net'
import type { TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { until } from './until.ts'

type Done = (error: Error | null, ...result: unknown[]) => void

const realLookup = dns.lookup
let names = 0

/** A lookup stays pending until the test ends it. */
export class FakeResolver {
  /** A name that no earlier test has left in the cache. */
  readonly name: string = `host-${++names}.test`
  lookups = 0
  readonly #pending: { options: LookupOptions; done: Done }[] = []

  constructor(context: TestContext) {
    const lookup = (host: string, options: LookupOptions, done: Done): void => {
      // Servers pass their address through lookup(), which sends no query for it.
      if (isIP(host)) realLookup(host, options, done)
      else {
        this.lookups++
        this.#pending.push({ options, done })
      }
    }
    Object.assign(dns, { lookup })
    context.after(() => this.fail('ENOTFOUND'))
  }

  asked(): Promise<void> {
    return until('a lookup is pending', () => this.#pending.length > 0)
  }

  async answer(address = '127.0.0.1'): Promise<void> {
    for (const { options, done } of this.#pending.splice(0)) {
      if (options.all) done(null, [{ address, family: 4 }])
      else done(null, address, 4)
    }
    await nextTurn()
  }

  async fail(code: 'ENOTFOUND' | 'EAI_AGAIN'): Promise<void> {
    for (const { done } of this.#pending.splice(0)) {
      done(Object.assign(new Error(`getaddrinfo ${code}`), { code }))
    }
    await nextTurn()
  }
}
