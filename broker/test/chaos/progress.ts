/** How far the clients of a workload have got, by their events. */
import type { HistoryEvent } from '../history/events.ts'
import { Counts } from './counts.ts'

export class Progress {
  readonly counts = new Counts()
  /** For each partition, the offset after the last record that was acknowledged. */
  readonly ends: number[]
  /** When each producer's newest acknowledged send, and each group's newest commit, began. */
  readonly #doneAt: Map<string, number>
  /** For each group and partition, the offset after the last record that was polled. */
  readonly #polled: Map<string, number[]>

  constructor(partitions: number, producers: readonly string[], groups: readonly string[]) {
    const zeros = (): number[] => new Array(partitions).fill(0)
    this.ends = zeros()
    this.#doneAt = new Map([...producers, ...groups].map(name => [name, -Infinity]))
    this.#polled = new Map(groups.map(group => [group, zeros()]))
  }

  add(event: HistoryEvent): void {
    const { partition, start } = event
    const [kind] = event.client.split(' ')
    if (event.type === 'send') {
      if (event.outcome !== 'done') this.counts.add(`records ${event.outcome}`)
      else {
        this.counts.add(`records acknowledged to ${event.client}`)
        this.#onDone(event.client, start)
        this.ends[partition] = Math.max(this.ends[partition], (event.offset ?? -1) + 1)
      }
    } else if (event.type === 'poll') {
      this.counts.add(`records polled by ${kind}`, event.records.length)
      const [polled, last] = [this.#polled.get(event.group), event.records.at(-1)]
      if (polled && last) polled[partition] = Math.max(polled[partition], last[0] + 1)
    } else if (event.type === 'commit' && event.outcome === 'done') {
      this.counts.add(`commits acknowledged to ${kind}`)
      this.#onDone(event.group, start)
    } else if (event.type === 'assign') this.counts.add(`partitions assigned to ${kind}`)
    else if (event.type === 'end' || event.type === 'committed') this.counts.add('probes answered')
  }

  #onDone(name: string, start: number): void {
    this.#doneAt.set(name, Math.max(start, this.#doneAt.get(name) ?? start))
  }

  /** The producers and groups that have written nothing since a time, or not read up to `ends`. */
  behind(since: number, ends: readonly number[]): string[] {
    const isBehind = (name: string, doneAt: number): boolean =>
      doneAt < since || (this.#polled.get(name) ?? []).some((offset, i) => offset < ends[i])
    return [...this.#doneAt].flatMap(([name, doneAt]) => (isBehind(name, doneAt) ? [name] : []))
  }
}
