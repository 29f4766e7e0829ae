/**
 * Gets the id of a commit as the guide does, from `objectBuilder({ reserve })`.
 *
 * A build before 0.8.0 ignores that option, and would pay a write for each id. So that `--against`
 * compares the same work, its builders get a stock here that makes the same refills.
 */
import type { AttachedMetastore, ObjectBuilder, TopicPartition } from '../../src/index.ts'

export const RESERVE_MIN = 100
const RESERVE_MAX = 10_000

type Preregister = (near: TopicPartition) => Promise<string[]>
type BuilderClass = new (router: unknown, preregister: Preregister) => ObjectBuilder

/** The refills of a shard that have unclaimed ids, oldest first. */
type Stock = { ids: Promise<string[]>; count: number; claimed: number }[]

export class ObjectIds {
  readonly #newBuilder: (reserve: number) => ObjectBuilder

  constructor(store: AttachedMetastore) {
    this.#newBuilder = hasReserve(store)
      ? reserve => store.objectBuilder({ reserve })
      : imitateReserve(store)
  }

  /** @param inFlight the commits in flight on the partition's shard, which size the stock */
  take(near: TopicPartition, inFlight = 1): Promise<string> {
    const reserve = Math.min(RESERVE_MAX, Math.max(RESERVE_MIN, 2 * inFlight))
    return this.#newBuilder(reserve).objectFor(near)
  }
}

/** Only a build that knows the option rejects a wrong value. */
function hasReserve(store: AttachedMetastore): boolean {
  try {
    store.objectBuilder({ reserve: -1 })
    return false
  } catch {
    return true
  }
}

function imitateReserve(store: AttachedMetastore): (reserve: number) => ObjectBuilder {
  const Builder = store.objectBuilder().constructor as BuilderClass
  const router = { route: (near: TopicPartition) => ({ shard: store.shardOf(near) }) }
  const stocks = Array.from({ length: store.shardCount }, (): Stock => [])
  const topUp = (stock: Stock, near: TopicPartition, reserve: number): void => {
    const count = stock.reduce((missing, one) => missing - (one.count - one.claimed), reserve)
    if (2 * count < reserve) return
    const ids = store.preregisterObjects(near, count)
    // The store may close before a commit needs this refill.
    ids.catch(() => {})
    stock.push({ ids, count, claimed: 0 })
  }
  const take = async (near: TopicPartition, reserve: number): Promise<string> => {
    const stock = stocks[store.shardOf(near)]
    if (stock.length === 0) topUp(stock, near, reserve)
    const [refill] = stock
    const position = refill.claimed++
    if (refill.claimed === refill.count) stock.shift()
    topUp(stock, near, reserve)
    return (await refill.ids)[position]
  }
  return reserve => new Builder(router, async near => [await take(near, reserve)])
}
