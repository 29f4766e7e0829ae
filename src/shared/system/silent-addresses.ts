/**
 * Remembers the addresses of a name that have not responded, as IPv6 does behind some firewalls.
 * Node tries addresses one after the other, so each new connection would wait for them again.
 *
 * Invariants
 *  1. A note only changes the order of addresses: a silent one is still tried, after the others.
 *  2. The notes are in shared memory, because I/O threads come and go. Nothing orders the accesses
 *     of threads. A lost or torn note, like a step of the wall clock, costs only one more wait.
 *  3. A note expires, so that an address that has recovered gets its share of connections again.
 */
import type { LookupAddress } from 'node:dns'
import type { Socket } from 'node:net'
import { getEnvironmentData } from 'node:worker_threads'
import { clock } from '../clock.ts'

export const SILENT_MS = 600_000
/** One more note replaces the oldest. */
export const NOTES_MAX = 256
/** The key of SILENT_NOTES in the environment data of a pool's threads. */
export const SILENT_NOTES_KEY = 'waymark.silentAddresses'

/** Each note is a hash, and a time by clock.wallMs(): threads differ in their monotonic clocks. */
export const SILENT_NOTES: Float64Array =
  (getEnvironmentData(SILENT_NOTES_KEY) as Float64Array | undefined) ??
  new Float64Array(new SharedArrayBuffer(2 * NOTES_MAX * Float64Array.BYTES_PER_ELEMENT))

/** Learns from the socket's attempts to connect to the host. */
export function watchAttempts(socket: Socket, host: string): void {
  const silentFamilies = new Set<number>()
  socket.on('connectionAttemptTimeout', (address: string, _port: number, family: number) => {
    note(`${host} ${address}`)
    silentFamilies.add(family)
  })
  // A name may have several addresses of a family, or changing ones, which are all silent.
  socket.once('connect', () => {
    for (const family of silentFamilies) {
      if (socket.remoteFamily !== `IPv${family}`) note(`${host} ${family}`)
    }
  })
}

/** Keeps the resolver's order, except for silent addresses. The last to be silent goes last. */
export function withSilentLast(host: string, addresses: LookupAddress[]): LookupAddress[] {
  if (addresses.length < 2) return addresses
  const ranked = addresses.map(one => ({
    one,
    addressAt: notedAt(`${host} ${one.address}`),
    familyAt: notedAt(`${host} ${one.family}`),
  }))
  ranked.sort((a, b) => a.addressAt - b.addressAt || a.familyAt - b.familyAt)
  return ranked.map(({ one }) => one)
}

function note(key: string): void {
  const hash = hashOf(key)
  const at = indexOf(hash) ?? oldestIndex()
  SILENT_NOTES[at] = hash
  SILENT_NOTES[at + 1] = clock.wallMs()
}

/** @returns -1: there is no note, or it has expired */
function notedAt(key: string): number {
  const at = indexOf(hashOf(key))
  if (at === undefined) return -1
  const time = SILENT_NOTES[at + 1]
  return Math.abs(clock.wallMs() - time) < SILENT_MS ? time : -1
}

function indexOf(hash: number): number | undefined {
  for (let at = 0; at < SILENT_NOTES.length; at += 2) if (SILENT_NOTES[at] === hash) return at
  return undefined
}

function oldestIndex(): number {
  let oldest = 0
  for (let at = 2; at < SILENT_NOTES.length; at += 2) {
    if (SILENT_NOTES[at + 1] < SILENT_NOTES[oldest + 1]) oldest = at
  }
  return oldest
}

/** FNV-1a. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return hash
}
