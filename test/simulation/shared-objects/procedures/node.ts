/** A machine with the config of a node, and the calls that clients and commands make to it. */
import type { MetastoreError } from '../../../../src/codec/errors.ts'
import type { Metastore } from '../../../../src/index.ts'
import type { Engine } from '../../../../src/main/node/engine.ts'
import type { Machine } from '../../chains/machine.ts'
import type { Site } from '../../chains/site.ts'
import { storeOf } from '../cluster.ts'
import type { BucketOption } from './buckets.ts'

export type Work<T> = (store: Metastore, engine: Engine) => Promise<T>

export class Node {
  readonly id: number
  readonly machine: Machine
  readonly objectStore: BucketOption
  readonly #site: Site

  constructor(site: Site, machine: Machine, objectStore: BucketOption) {
    this.id = machine.id
    this.machine = machine
    this.objectStore = objectStore
    this.#site = site
  }

  get isOpen(): boolean {
    return this.machine.open !== undefined
  }

  /** It has opened, or has refused to. */
  get hasStarted(): boolean {
    return this.isOpen || (!this.machine.isSupervised && !this.machine.host.isUp)
  }

  /** Makes a call, and repeats it until it succeeds. */
  async call<T>(what: string, work: Work<T>): Promise<T> {
    let result: T | undefined
    this.#site.trace(() => `-- node ${this.id}: ${what}`)
    await this.#site.call(this.machine, what, async engine => {
      result = await work(storeOf(engine), engine)
    })
    return result as T
  }

  /** Makes a call once. @returns its error; undefined also if the node is not open, or ends */
  async attempt(what: string, work: Work<unknown>): Promise<MetastoreError | undefined> {
    const { host, open: engine } = this.machine
    if (engine === undefined) return undefined
    const { life } = host
    const ends: (MetastoreError | undefined)[] = []
    this.#site.trace(() => `-- node ${this.id}: ${what}`)
    host.later(0, () => {
      work(storeOf(engine), engine).then(
        () => ends.push(undefined),
        (thrown: MetastoreError) => ends.push(thrown),
      )
    })
    await this.#site.until(() =>
      ends.length > 0 || host.life !== life ? undefined : `${what} hangs`,
    )
    const [error] = ends
    if (error !== undefined && error.code === undefined) throw error
    return error
  }
}
