/** A set of partitions, each with an epoch. */
import type { Holding, Share } from './member-rows.ts'

/** A look at so many numbers counts as an item of a walk. */
export const ITEM_NUMBERS = 8

export class PartitionMap {
  readonly #byTopic = new Map<string, Map<number, number>>()

  /** Partitions without an epoch get 0. */
  constructor(shares: readonly (Share & Partial<Holding>)[] = []) {
    for (const { topicId, partitions, epochs } of shares) {
      for (let i = 0; i < partitions.length; i++) this.set(topicId, partitions[i], epochs?.[i])
    }
  }

  get(topicId: string, partition: number): number | undefined {
    return this.#byTopic.get(topicId)?.get(partition)
  }

  has(topicId: string, partition: number): boolean {
    return this.get(topicId, partition) !== undefined
  }

  hasAny(shares: readonly Share[]): boolean {
    return shares.some(({ topicId, partitions }) => partitions.some(one => this.has(topicId, one)))
  }

  hasAll(shares: readonly Share[]): boolean {
    return shares.every(({ topicId, partitions }) => {
      return partitions.every(one => this.has(topicId, one))
    })
  }

  set(topicId: string, partition: number, epoch = 0): void {
    const epochs = this.#byTopic.get(topicId)
    if (epochs === undefined) this.#byTopic.set(topicId, new Map([[partition, epoch]]))
    else epochs.set(partition, epoch)
  }

  delete(topicId: string, partition: number): void {
    const epochs = this.#byTopic.get(topicId)
    epochs?.delete(partition)
    if (epochs?.size === 0) this.#byTopic.delete(topicId)
  }

  /** The partitions of each topic are in ascending order. */
  holdings(): Holding[] {
    return Array.from(this.#byTopic, ([topicId, byPartition]) => {
      const partitions = [...byPartition.keys()].sort((a, b) => a - b)
      return { topicId, partitions, epochs: partitions.map(one => byPartition.get(one) ?? 0) }
    })
  }
}

export function forEachPartition(
  shares: readonly Share[],
  act: (topicId: string, partition: number) => void,
): void {
  for (const { topicId, partitions } of shares) {
    for (const partition of partitions) act(topicId, partition)
  }
}

export function countOf(shares: readonly Share[]): number {
  return shares.reduce((sum, { partitions }) => sum + partitions.length, 0)
}

/** The items that a look at these partitions counts in a walk. */
export function costOf(shares: readonly Share[]): number {
  return shares.length + countOf(shares) / ITEM_NUMBERS
}

/** Whether both have the same partitions, in whatever order. Neither may have one twice. */
export function areEqual(one: readonly Share[], other: readonly Share[]): boolean {
  if (one === other) return true
  if (countOf(one) !== countOf(other)) return false
  return beginsWith(one, other) || new PartitionMap(one).hasAll(other)
}

/** Equal shares mostly have the same order, which is quick to compare. */
function beginsWith(all: readonly Share[], first: readonly Share[]): boolean {
  return first.every(({ topicId, partitions }, i) => {
    const own = all[i]?.topicId === topicId ? all[i].partitions : []
    return partitions.every((partition, j) => partition === own[j])
  })
}
