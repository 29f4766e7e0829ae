/**
 * The bucket for tests: it counts calls, and holds, delays or fails those that a rule picks.
 *
 *   const bucket = new TestBucket()
 *   const held = bucket.hold({ method: 'put', key: 'object/' })
 *   const writing = write()
 *   await held.reached()
 *   held.end()
 *   await writing
 *   assert.equal(bucket.count({ method: 'put', key: 'object/' }), 1)
 *
 * For faults that a seed chooses, see faulty-object-store.ts.
 */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { MetastoreError } from '../../src/codec/errors.ts'
import type {
  CallOptions,
  GetOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
  PutAnswer,
  PutOptions,
} from '../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'
import { until } from './until.ts'

export interface BucketCall {
  readonly method: 'put' | 'get' | 'head' | 'list' | 'delete'
  /** The call's key, the prefix of a list, or all keys of a delete. */
  readonly keys: readonly string[]
}

/** Picks calls. A field that is absent fits every call. */
export interface CallFilter {
  readonly method?: BucketCall['method']
  /** The start of a key, or a pattern. */
  readonly key?: string | RegExp
}

export interface RuleOptions extends CallFilter {
  /** The rule takes so many calls. Default: all until end(). */
  readonly times?: number
  /** The bucket does the call first, and the rule acts on the answer. Default false. */
  readonly after?: boolean
}

/** Resolves when the call may go on, or rejects to fail it. */
type Action = (ended: AbortSignal, caller: AbortSignal | undefined) => Promise<unknown>

export class BucketRule implements Disposable {
  /** The calls that the rule has acted on, or is acting on. */
  count = 0
  #taken = 0
  readonly #options: RuleOptions
  readonly #action: Action
  readonly #end = new AbortController()

  constructor(options: RuleOptions, action: Action) {
    this.#options = options
    this.#action = action
  }

  /** Waits until the rule has acted on so many calls. It may still hold them. */
  reached(count = 1): Promise<void> {
    return until(`a rule of the bucket has met ${count} calls`, () => this.count >= count)
  }

  /** The rule takes no further calls, and those that it holds go on. */
  end(): void {
    this.#end.abort()
  }

  [Symbol.dispose](): void {
    this.end()
  }

  wants(call: BucketCall): boolean {
    const { times = Number.POSITIVE_INFINITY } = this.#options
    return !this.#end.signal.aborted && this.#taken < times && fits(call, this.#options)
  }

  async take<T>(perform: () => Promise<T>, caller: AbortSignal | undefined): Promise<T> {
    this.#taken++
    const answer = this.#options.after ? [await perform()] : []
    this.count++
    await this.#action(this.#end.signal, caller)
    return answer.length > 0 ? answer[0] : await perform()
  }
}

export class TestBucket implements ObjectStore {
  /** Has the objects. Calls of it are neither counted nor disturbed. */
  readonly inner: ObjectStore
  /** All calls, in the order in which they began. */
  readonly calls: BucketCall[] = []
  /** The oldest rule that wants a call takes it. */
  readonly #rules: BucketRule[] = []

  constructor(inner: ObjectStore = new MemoryObjectStore()) {
    this.inner = inner
  }

  /** How many such calls have begun. */
  count(filter: CallFilter = {}): number {
    return this.calls.filter(call => fits(call, filter)).length
  }

  /** Calls wait until the rule ends. A caller that aborts gets its reason. */
  hold(options: RuleOptions = {}): BucketRule {
    return this.#add(options, async (ended, caller) => {
      const either = AbortSignal.any(caller === undefined ? [ended] : [ended, caller])
      if (!either.aborted) await once(either, 'abort')
      if (!ended.aborted) caller?.throwIfAborted()
    })
  }

  /** Calls take so much longer, in real time. */
  delay(ms: number, options: RuleOptions = {}): BucketRule {
    return this.#add(options, async (_ended, caller) => {
      await sleep(ms)
      caller?.throwIfAborted()
    })
  }

  /** Calls reject. @param error by default a refusal, which the store does not repeat */
  fail(options: RuleOptions = {}, error: Error = refusal()): BucketRule {
    return this.#add(options, () => Promise.reject(error))
  }

  /** Ends all rules. */
  heal(): void {
    for (const rule of this.#rules.splice(0)) rule.end()
  }

  put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    return this.#call('put', [key], options, () => this.inner.put(key, body, options))
  }

  get(key: string, options?: GetOptions): Promise<Uint8Array | null> {
    return this.#call('get', [key], options, () => this.inner.get(key, options))
  }

  head(key: string, options?: CallOptions): Promise<ObjectInfo | null> {
    return this.#call('head', [key], options, () => this.inner.head(key, options))
  }

  list(prefix: string, options?: ListOptions): Promise<ObjectPage> {
    return this.#call('list', [prefix], options, () => this.inner.list(prefix, options))
  }

  delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    return this.#call('delete', keys, options, () => this.inner.delete(keys, options))
  }

  #add(options: RuleOptions, action: Action): BucketRule {
    const rule = new BucketRule(options, action)
    this.#rules.push(rule)
    return rule
  }

  #call<T>(
    method: BucketCall['method'],
    keys: readonly string[],
    options: CallOptions | undefined,
    perform: () => Promise<T>,
  ): Promise<T> {
    const call = { method, keys }
    this.calls.push(call)
    const rule = this.#rules.find(one => one.wants(call))
    return rule === undefined ? perform() : rule.take(perform, options?.signal)
  }
}

function fits(call: BucketCall, { method, key }: CallFilter): boolean {
  if (method !== undefined && method !== call.method) return false
  if (key === undefined) return true
  return call.keys.some(one => (typeof key === 'string' ? one.startsWith(key) : key.test(one)))
}

function refusal(): MetastoreError {
  return new MetastoreError('UNAVAILABLE', 'the test refuses this call', {
    details: { isRefusal: true },
  })
}
