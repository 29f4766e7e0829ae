/** Calls to the API of some node, which are repeated until their outcome is certain. */
import { MetastoreError } from '../../../src/codec/errors.ts'
import { Metastore } from '../../../src/main/api/metastore.ts'
import type { Engine } from '../../../src/main/node/engine.ts'
import { type ClientsOptions, REFUSALS } from './clients.ts'

const RETRY_MS = 20

export class PersistentCalls {
  readonly #options: ClientsOptions
  /** Calls whose outcome is not certain. */
  readonly #open = new Set<string>()

  constructor(options: ClientsOptions) {
    this.#options = options
  }

  get underWay(): string[] {
    return [...this.#open]
  }

  /**
   * @param name differs from those of all other calls
   * @param settled told the result, or an error after which the call is not repeated; and whether
   *   an attempt before may have been applied
   */
  call<T>(
    name: string,
    send: (store: Metastore) => Promise<T>,
    settled: (outcome: T | MetastoreError, wasInDoubt: boolean) => void,
  ): void {
    this.#open.add(name)
    this.#attempt(name, send, false, (outcome, wasInDoubt) => {
      this.#open.delete(name)
      settled(outcome, wasInDoubt)
    })
  }

  #attempt<T>(
    name: string,
    send: (store: Metastore) => Promise<T>,
    wasInDoubt: boolean,
    settled: (outcome: T | MetastoreError, wasInDoubt: boolean) => void,
  ): void {
    const { queue, dice, nodes, trace, onDefect } = this.#options
    const { host, id, open } = dice.pick(nodes)
    const again = (isInDoubt: boolean): void => {
      queue.after(RETRY_MS, () => this.#attempt(name, send, isInDoubt, settled))
    }
    if (open === undefined) {
      again(wasInDoubt)
      return
    }
    const { life } = host
    let isOver = false
    const end = (next: () => void): void => {
      if (!isOver) queue.after(0, next)
      isOver = true
    }
    const told = (outcome: T | MetastoreError): void => {
      // A dying node tells its callers nothing.
      if (host.life !== life || !host.isUp || host.isDying) return
      trace(() => `${name}: ${outcome instanceof Error ? outcome : JSON.stringify(outcome)}`)
      const code = outcome instanceof MetastoreError ? outcome.code : undefined
      if (code === 'INDETERMINATE') end(() => again(true))
      else if (code !== undefined && REFUSALS.has(code)) end(() => again(wasInDoubt))
      else end(() => settled(outcome, wasInDoubt))
    }
    trace(() => `${name} at node ${id}`)
    queue.after(this.#options.settings.patienceMs, () => end(() => again(true)))
    host.run(() => {
      send(metastoreOf(open)).then(told, (error: unknown) => {
        if (error instanceof MetastoreError) told(error)
        else onDefect(error)
      })
    })
  }
}

/** The API of a node. Its constructor is private, because open() makes the engine. */
export function metastoreOf(engine: Engine): Metastore {
  return Reflect.construct(Metastore, [engine]) as Metastore
}
