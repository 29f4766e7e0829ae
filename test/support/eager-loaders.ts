/** For tests that count loads: a loader takes every miss from the first one on. */
import { BlockLoader, MISSES_BEFORE_START } from '../../src/main/shard/block-loader.ts'
import { LoadRing } from '../../src/shared/tables/load-ring.ts'

/** Loads wait for their thread's start, until the result is disposed of. */
export function eagerLoaders(): Disposable {
  const { noteMiss } = BlockLoader.prototype
  const { isServed } = LoadRing.prototype
  LoadRing.prototype.isServed = () => true
  BlockLoader.prototype.noteMiss = function () {
    for (let miss = 0; miss <= MISSES_BEFORE_START; miss++) if (noteMiss.call(this)) return true
    return false
  }
  return {
    [Symbol.dispose]() {
      BlockLoader.prototype.noteMiss = noteMiss
      LoadRing.prototype.isServed = isServed
    },
  }
}
