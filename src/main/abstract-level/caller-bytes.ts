/**
 * abstract-level keeps its callers' arguments in two places: in a chained batch, and in calls that
 * wait until a database or sublevel is open. Here both get copies, so that a caller may use its
 * buffers again as soon as a call has returned.
 */
import { AbstractChainedBatch, AbstractSublevel } from 'abstract-level'
import { isBytes } from '../../codec/is-bytes.ts'

interface Operation {
  key: unknown
  value?: unknown
}

/** A database or a sublevel, with the method that abstract-level's types leave out. */
interface Database {
  readonly status: string
  _batch(operations: Operation[], options: object): Promise<void>
}

type Method = (this: Database, ...args: unknown[]) => unknown

/** The types of these two classes do not describe how to extend them. */
const ChainedBatch = AbstractChainedBatch as unknown as new (
  db: object,
  options: { add: true },
) => { readonly db: Database }
const Sublevel = AbstractSublevel as unknown as new (...args: unknown[]) => object

const DEFERRED_CALLS = ['get', 'getMany', 'has', 'hasMany', 'put', 'del', 'batch', 'clear']
const DEFERRED_ITERATORS = ['iterator', 'keys', 'values']

class CopyingBatch extends ChainedBatch {
  #operations: Operation[] = []

  /** @param operation encoded; abstract-level has made the object */
  _add(operation: Operation): void {
    operation.key = copied(operation.key)
    operation.value = copied(operation.value)
    this.#operations.push(operation)
  }

  _clear(): void {
    this.#operations = []
  }

  _write(options: object): Promise<void> {
    return this.db._batch(this.#operations, options)
  }
}

class CopyingSublevel extends Sublevel {
  static {
    copyCallerBytes(CopyingSublevel.prototype)
  }
}

/** Makes the databases of a class, and their sublevels, copy the arguments that they keep. */
export function copyCallerBytes(prototype: object): void {
  const inherited: Record<string, Method> = Object.getPrototypeOf(prototype)
  const define = (name: string, value: Method): void => {
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true })
  }
  for (const name of [...DEFERRED_CALLS, ...DEFERRED_ITERATORS]) {
    const method = inherited[name]
    const isIterator = DEFERRED_ITERATORS.includes(name)
    define(name, function (...args) {
      if (this.status !== 'opening') return method.apply(this, args)
      const result = method.apply(this, args.map(copied))
      return isIterator ? withCopyingSeek(result as Record<'seek', Method>) : result
    })
  }
  define('_chainedBatch', function () {
    return new CopyingBatch(this, { add: true })
  })
  define('_sublevel', function (name, options) {
    return new CopyingSublevel(this, name, options)
  })
}

function withCopyingSeek(iterator: Record<'seek', Method>): object {
  const { seek } = iterator
  iterator.seek = function (...args) {
    return seek.apply(this, args.map(copied))
  }
  return iterator
}

/** Far deeper than data goes; a value that contains itself ends here. */
const DEPTH_MAX = 16

/** A copy of bytes, arrays and plain objects. Instances, such as signals and snapshots, stay. */
function copied(value: unknown): unknown {
  return copiedTo(DEPTH_MAX, value)
}

function copiedTo(depth: number, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || depth === 0) return value
  if (Buffer.isBuffer(value)) return Buffer.from(value)
  if (isBytes(value)) return value.slice()
  if (Array.isArray(value)) return value.map(item => copiedTo(depth - 1, item))
  if (Object.getPrototypeOf(value) !== Object.prototype) return value
  // An encoding is known by its identity.
  if ('encode' in value && typeof value.encode === 'function') return value
  const fields = Object.entries(value).map(([name, field]) => [name, copiedTo(depth - 1, field)])
  return Object.fromEntries(fields)
}
