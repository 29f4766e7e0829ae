import type { Metastore } from 'waymark'

/** The store's callers find no leader of a shard while `isHidden` says so, as in an election. */
export function hideLeader(store: Metastore, isHidden: (shard: number) => boolean): Disposable {
  const leaderOf = store.leaderOf.bind(store)
  const value = (shard: number) => (isHidden(shard) ? undefined : leaderOf(shard))
  Object.defineProperty(store, 'leaderOf', { value, configurable: true })
  return { [Symbol.dispose]: () => Reflect.deleteProperty(store, 'leaderOf') }
}
