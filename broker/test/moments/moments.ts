/** Chooses the moments of a run at which the loss of all disks hurts most. */
import { objectIdOf, tailOfKey } from '../../../src/codec/bucket/bucket-layout.ts'
import type { Dice } from '../../../test/support/dice.ts'
import type { Span } from '../history/events.ts'
import type { Past } from './restore-check.ts'

export interface Moment {
  /** How many changes the bucket has had. */
  readonly changes: number
  readonly kind: string
}

/** A chaos run that is over. */
export interface Lived {
  readonly past: Past
  /** When the faults began. No moment is before this time. */
  readonly since: number
  /** When jobs of upkeep were done. */
  readonly jobEnds: readonly number[]
}

/** The kinds of moments take turns. */
export function chooseMoments(
  { past, since, jobEnds }: Lived,
  count: number,
  dice: Dice,
): Moment[] {
  const first = momentAt(past, since)
  const chosen = new Map<number, Moment>()
  let kinds = Object.entries(candidatesOf(past, jobEnds))
  while (chosen.size < count && kinds.length > 0) {
    const [[kind, candidates], ...others] = kinds
    const left = candidates.filter(changes => changes >= first && !chosen.has(changes))
    kinds = others
    if (left.length === 0) continue
    const changes = dice.pick(left)
    chosen.set(changes, { changes, kind })
    kinds.push([kind, left])
  }
  return [...chosen.values()].sort((a, b) => a.changes - b.changes)
}

function momentAt({ changes }: Past, time: number): number {
  return changes.findLastIndex(change => change.time < time) + 1
}

/** The acknowledged commits of transactions, from their first request to their answer. */
function commitsOf({ transactions }: Past): (Span & { hasOffsets: boolean })[] {
  const events = transactions?.events ?? []
  const asked = events.filter(event => event.type === 'commitAsked')
  const byName = new Map(asked.map(one => [one.transaction, one]))
  return events.flatMap(event => {
    const isCommitted = event.type === 'ended' && event.outcome === 'committed'
    const own = isCommitted ? byName.get(event.transaction) : undefined
    return own ? [{ start: own.end, end: event.end, hasOffsets: own.consumed !== undefined }] : []
  })
}

function candidatesOf(past: Past, jobEnds: readonly number[]): Record<string, number[]> {
  const { changes, topics } = past
  const where = (fits: (index: number) => boolean): number[] => [...changes.keys()].filter(fits)
  const isPut = (i: number): boolean => changes[i].object !== undefined
  const isUpload = (i: number): boolean => isPut(i) && objectIdOf(changes[i].key) !== undefined
  const isShipment = (i: number): boolean => isPut(i) && tailOfKey(changes[i].key) !== undefined
  const shipments = where(isShipment)
  const termOf = (i: number): string => changes[i].key.replace(/-\d+-\d+$/, '')
  const firstOfTerms = [...new Map(shipments.toReversed().map(i => [termOf(i), i])).values()]
  const sends = topics.flatMap(({ events }) => events.filter(event => event.type === 'send'))
  const endsOf = (outcome: string): number[] =>
    sends.filter(send => send.outcome === outcome).map(({ end }) => momentAt(past, end))
  const topicChanges = topics.flatMap(topic => topic.changes)
  const deletions = topicChanges.filter(({ shape }) => shape === null)
  const commits = commitsOf(past)
  /** After the changes of the bucket during these times. */
  const within = (spans: readonly Span[], fits: (index: number) => boolean): number[] =>
    where(fits)
      .filter(i => spans.some(({ start, end }) => start < changes[i].time && changes[i].time < end))
      .map(i => i + 1)
  return {
    'records were just acknowledged': endsOf('done'),
    'after a shipment within a commit': within(commits, isShipment),
    'after an upload within a commit': within(commits, isUpload),
    'a transaction was just committed': commits.map(({ end }) => momentAt(past, end)),
    'within a commit with offsets': within(
      commits.filter(({ hasOffsets }) => hasOffsets),
      isPut,
    ),
    "before a new leader's first shipment": firstOfTerms,
    'a change of a topic was just answered': topicChanges.map(({ end }) => momentAt(past, end)),
    'after an upload': where(isUpload).map(i => i + 1),
    "after a new leader's first shipment": firstOfTerms.map(i => i + 1),
    'within the deletion of a topic': within(deletions, isShipment),
    'a batch has just failed': [...endsOf('unknown'), ...endsOf('failed')],
    'just after a job of upkeep': jobEnds.map(end => momentAt(past, end)),
    'after the shipment of such a job': jobEnds.flatMap(end => {
      const next = shipments.find(i => changes[i].time > end)
      return next === undefined ? [] : [next + 1]
    }),
    'before a shipment': shipments,
    'after a table or manifest': where(
      i => isPut(i) && /\/(table|manifest)\//.test(changes[i].key),
    ).map(i => i + 1),
    'after garbage was deleted': where(
      i => !isPut(i) && !changes[i].key.startsWith('cluster/'),
    ).map(i => i + 1),
  }
}
