/** The kinds of calls that a trial makes, and their mix in the metrics of a running node. */

/** Each kind of call, and the calls of the metric waymark_calls_total that it stands for. */
export const CALL_KINDS = {
  commit: ['addObjects'],
  lookup: [
    'findByOffset',
    'findByOffsetSync',
    'findByOffsets',
    'findByOffsetsInto',
    'findByTimestamp',
    'getOffsets',
    'getSize',
    'getTermForOffset',
    'getEndOffsetForTerm',
  ],
  put: ['records.batch'],
  get: ['records.get', 'records.getSync', 'records.getMany', 'records.hasMany'],
  scan: ['records.page', 'listExtents'],
  retention: ['setStartOffset'],
  walk: ['getLevelingInfo', 'getCompactionInfo', 'getOffsetForBytes'],
} as const
export type CallKind = keyof typeof CALL_KINDS
export const READ_KINDS: readonly CallKind[] = ['lookup', 'get', 'scan', 'walk']

/** Weights: `{ commit: 1, lookup: 20 }` is one commit for 20 lookups. */
export type Mix = Partial<Record<CallKind, number>>

/** A trial makes these for its commits. */
const IMPLIED: readonly string[] = ['preregisterObjects']
/** Calls of any number of rows. */
const BATCHES: readonly string[] = [
  ...['findByOffsets', 'findByOffsetsInto'],
  ...['records.batch', 'records.getMany', 'records.hasMany'],
]

export interface MeasuredMix {
  /** A batch counts once for each of its rows. Empty if the node has made no call. */
  readonly mix: Mix
  /** The counts of the calls that no kind stands for. */
  readonly leftOut: Record<string, number>
  /** Calls of several rows that count as one, because the metrics do not have their rows. */
  readonly withoutRows: string[]
}

/** `commit=1,lookup=20`, as --mix takes it. */
export function mixText(mix: Readonly<Record<string, number>>): string {
  return Object.entries(mix)
    .map(entry => entry.join('='))
    .join(',')
}

/** @param text the metrics of one or more nodes, in the format of Prometheus */
export function mixOfMetrics(text: string): MeasuredMix {
  const rows = countsByCall(text, 'waymark_call_rows_total')
  const kinds = Object.entries(CALL_KINDS) as [CallKind, readonly string[]][]
  const { mix, leftOut, withoutRows }: MeasuredMix = { mix: {}, leftOut: {}, withoutRows: [] }
  for (const [call, count] of countsByCall(text, 'waymark_calls_total')) {
    const [kind] = kinds.find(([, calls]) => calls.includes(call)) ?? []
    // A commit of a trial is one call too, and has ten extents of its own.
    const weight = kind === 'commit' ? count : (rows.get(call) ?? count)
    if (kind !== undefined) mix[kind] = (mix[kind] ?? 0) + weight
    else if (!IMPLIED.includes(call)) leftOut[call] = count
    if (BATCHES.includes(call) && !rows.has(call)) withoutRows.push(call)
  }
  return { mix, leftOut, withoutRows }
}

/** The sums above 0 of a metric's series, by the label `call`. */
function countsByCall(text: string, metric: string): Map<string, number> {
  const series = String.raw`^[ \t]*${metric}\{.*\bcall="([^"]+)".*\}[ \t]+(\S+)`
  const counts = new Map<string, number>()
  for (const [, call, value] of text.matchAll(new RegExp(series, 'gm'))) {
    const count = Number(value)
    if (count > 0 && Number.isFinite(count)) counts.set(call, (counts.get(call) ?? 0) + count)
  }
  return counts
}
