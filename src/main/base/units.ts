/** Numbers as people read them. */

/** 20 000 rather than 20000. */
export function countText(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ' ')
}

/** `1 shard`, `8 shards`. */
export function plural(count: number, noun: string): string {
  return `${countText(count)} ${noun}${count === 1 ? '' : 's'}`
}

export function bytesText(bytes: number): string {
  return scaled(bytes, ['B', 'kB', 'MB', 'GB', 'TB'])
}

export function durationText(ms: number): string {
  return ms === 0 ? '0 s' : scaled(ms * 1000, ['µs', 'ms', 's'])
}

/** ISO 8601 in UTC, to the second. */
export function timeText(epochMs: number): string {
  return new Date(epochMs).toISOString().replace(/\.\d+/, '')
}

function scaled(value: number, units: readonly string[]): string {
  let step = 0
  while (value / 1000 ** step >= 999.5 && step < units.length - 1) step++
  return `${Number((value / 1000 ** step).toPrecision(3))} ${units[step]}`
}
