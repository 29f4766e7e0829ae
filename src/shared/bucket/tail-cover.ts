/** Chooses the tail objects to read after a manifest (docs/inside/formats.md, "Tail objects"). */
import type { TailName } from '../../codec/bucket/tail.ts'

/**
 * The objects to read, in order, for all sequences after `after` up to the first gap. Objects of
 * several epochs may overlap: of those that hold the next sequence, this takes the one that reaches
 * furthest. For example, after 10 it takes 9-20 and 15-30 of the objects 9-20, 11-12 and 15-30.
 */
export function coveringTails<T extends TailName>(names: readonly T[], after: number): T[] {
  const sorted = names.toSorted((a, b) => a.first - b.first)
  const cover: T[] = []
  let reached = after
  let next = 0
  for (;;) {
    let best: T | undefined
    for (; next < sorted.length && sorted[next].first <= reached + 1; next++) {
      if (best === undefined || sorted[next].last > best.last) best = sorted[next]
    }
    if (best === undefined || best.last <= reached) return cover
    cover.push(best)
    reached = best.last
  }
}
