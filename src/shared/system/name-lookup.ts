/**
 * The name lookups of outgoing connections. While the first name server is down, each lookup takes
 * the resolver's timeout, usually 5 s. That may delay a connection, but must not prevent it.
 *
 * Invariants
 *  1. A thread runs one lookup of a name at a time. getaddrinfo cannot be cancelled, and by default
 *     only two of libuv's threads run it, so the lookups of retries would queue without end.
 *  2. Each connection starts or joins a lookup, so a changed address is found. The result is kept
 *     even if the connection has been given up.
 *  3. The last known addresses are used only if the lookup is slow or the resolver fails. They are
 *     forgotten when the resolver says that the name does not exist.
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { clock } from '../clock.ts'
import { withSilentLast } from './silent-addresses.ts'

/** After this time, connections use the last known addresses. */
const SLOW_LOOKUP_MS = 250
/** One more name evicts the one that was resolved longest ago. */
const KNOWN_NAMES_MAX = 1024

interface RunningLookup {
  readonly host: string
  /** May resolve with the last known addresses before the lookup ends. */
  readonly addresses: Promise<LookupAddress[]>
}

/** The keys of both maps have the name and the options of the lookup. */
const known = new Map<string, LookupAddress[]>()
const running = new Map<string, RunningLookup>()

export class LookupError extends Error {
  readonly code: string | undefined

  constructor(host: string, outcome: string, code: string | undefined) {
    super(`the DNS lookup of ${host} ${outcome}`)
    this.code = code
  }
}

/**
 * The option `lookup` of a socket or an agent. Fails with a LookupError. Pass the socket to
 * watchAttempts() of silent-addresses.ts, so that later connections avoid a silent address.
 */
export const lookUp: LookupFunction = (host, options, done) => {
  const key = `${host} ${options.family ?? 0} ${options.hints ?? 0}`
  const lookup = running.get(key) ?? { host, addresses: start(key, host, options) }
  running.set(key, lookup)
  lookup.addresses.then(
    all => {
      const found = withSilentLast(host, all)
      if (options.all) done(null, found)
      else done(null, found[0].address, found[0].family)
    },
    // Each connection gets an error of its own, because the SDKs modify it.
    ({ message, code }) => done(new LookupError(host, `has failed (${message})`, code), []),
  )
}

/** Ends the message of a timeout: names the lookup that this thread waits for, if there is one. */
export function pendingLookupNote(): string {
  for (const [key, { host }] of running) {
    if (!known.has(key)) return `, and the DNS lookup of ${host} is still pending`
  }
  return ''
}

function start(key: string, host: string, options: LookupOptions): Promise<LookupAddress[]> {
  const last = known.get(key)
  return new Promise((resolve, reject) => {
    const timer = last && clock.setTimeout(() => resolve(last), SLOW_LOOKUP_MS).unref()
    refresh(key, host, options)
      .finally(() => {
        clock.clear(timer)
        running.delete(key)
      })
      .then(resolve, reject)
  })
}

async function refresh(key: string, host: string, given: LookupOptions): Promise<LookupAddress[]> {
  try {
    // Sockets call this form of lookup(), so it is the one that programs instrument or replace.
    const found = await new Promise<LookupAddress[]>((resolve, reject) => {
      dns.lookup(host, { ...given, all: true }, (error, all) =>
        error ? reject(error) : resolve(all),
      )
    })
    known.delete(key)
    known.set(key, found)
    const [oldest] = known.keys()
    if (known.size > KNOWN_NAMES_MAX) known.delete(oldest)
    return found
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTFOUND') known.delete(key)
    const last = known.get(key)
    if (last === undefined) throw error
    return last
  }
}
