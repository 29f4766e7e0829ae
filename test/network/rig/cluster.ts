/** A cluster of Waymark or etcd, for a scenario. Member 1 leads shard 0 at the start. */
import { setTimeout as sleep } from 'node:timers/promises'

export const MEMBERS: readonly number[] = [1, 2, 3]
export const PEER_PORT = 2380

export interface Cluster {
  /** Resolves before the member has joined the others. @param host default: that of its id */
  start(member: number, host?: number): Promise<void>
  kill(member: number): Promise<void>
  /** Writes random bytes. @param shard default 0. etcd has only one. */
  put(member: number, key: string, sizeBytes: number, shard?: number): Promise<unknown>
  /** A linearizable read of shard 0. */
  has(member: number, key: string): Promise<boolean>
  /** A durable id for commit(): of an object in Waymark, and of a lease in etcd. */
  newId(member: number): Promise<string>
  commit(member: number, id: string): Promise<unknown>
  /** The sum of the terms of all Raft groups. */
  terms(member: number): Promise<number>
}

export function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    result => result !== false,
    () => false,
  )
}

/** Repeats a call until it succeeds. @returns false if it still fails after 90 s */
export async function eventually(call: () => Promise<unknown>): Promise<boolean> {
  for (const endsAt = performance.now() + 90_000; performance.now() < endsAt; await sleep(50)) {
    if (await succeeds(call())) return true
  }
  return false
}
