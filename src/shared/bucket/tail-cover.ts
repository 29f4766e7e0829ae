/** Chooses the tail objects to read after a manifest (docs/inside/formats.md, "Tail objects"). */
import { tailKey } from '../../codec/bucket/bucket-layout.ts'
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

/** Writes that no tail object has, although later ones are in the bucket. */
export interface TailGap {
  /** The first and the last missing sequence. */
  readonly first: number
  readonly last: number
  /** The object behind the gap that ends first. */
  readonly next: TailName
}

/** The first gap after the sequence `after`; undefined if the objects leave none. */
export function firstGap(names: readonly TailName[], after: number): TailGap | undefined {
  const reached = coveringTails(names, after).at(-1)?.last ?? after
  const beyond = names.filter(({ last }) => last > reached)
  if (beyond.length === 0) return undefined
  const resumesAt = beyond.reduce((least, { first }) => Math.min(least, first), Infinity)
  const next = beyond.reduce((a, b) => (b.last < a.last ? b : a))
  return { first: reached + 1, last: resumesAt - 1, next }
}

/** Names the missing range, for messages. */
export function describeGap({ first, last, next }: TailGap): string {
  const writes = first === last ? `write ${first}` : `writes ${first} to ${last}`
  return `the bucket lacks the tail object with ${writes}, before ${tailKey(next)}`
}
