/**
 * Takes messages from a BroadcastChannel without the event loop. Only Node can: on Bun and Deno
 * they come as events alone, so a thread cannot block for one.
 */
import { type BroadcastChannel, receiveMessageOnPort } from 'node:worker_threads'
import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../clock.ts'
import { hostName, IS_NODE } from './host.ts'

/** Time for the events of messages that were posted already. */
const DELIVERY_MS = 500

export function pollChannel(channel: BroadcastChannel): { message: unknown } | undefined {
  return IS_NODE ? receiveMessageOnPort(channel as never) : undefined
}

/** Calls `run` when pollChannel() or events have had all that was posted so far. */
export function afterDelivery(run: () => void): void {
  if (IS_NODE) run()
  else clock.setTimeout(run, DELIVERY_MS).unref()
}

/** @throws an error of this code that names the runtime, if pollChannel() never finds a message */
export function expectPolling(code: 'INVALID_REQUEST' | 'UNAVAILABLE', advice: string): void {
  if (IS_NODE) return
  const lack = `${hostName()} cannot block an attached thread to wait for the store's own thread`
  throw new MetastoreError(code, `${lack}: ${advice}`)
}
