/** Brokers with a status page, the requests that a browser makes of it, and members of groups. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/free-ports.ts'
import { Broker, type BrokerOptions } from '../../src/index.ts'
import { call } from '../cluster/calls.ts'
import { joinRequest } from '../groups/fake-group.ts'

const WAIT_MS = 90_000

// biome-ignore lint/suspicious/noExplicitAny: the tests check the shapes of the answers
export type Answer = any
type Fields = Record<string, string | number>

export class PageClient {
  readonly port: number
  readonly url: string

  private constructor(port: number) {
    this.port = port
    this.url = `http://127.0.0.1:${port}/`
  }

  static async onFreePort(): Promise<PageClient> {
    return new PageClient((await freePorts(1))[0])
  }

  fetch(view: string, fields: Fields = {}): Promise<Response> {
    const query = new URLSearchParams(
      Object.entries(fields).map(([k, v]): [string, string] => [k, String(v)]),
    )
    return fetch(`${this.url}kafka/${view}?${query}`)
  }

  async get(view: string, fields: Fields = {}): Promise<Answer> {
    const response = await this.fetch(view, fields)
    const body = await response.json()
    assert.equal(response.status, 200, JSON.stringify(body))
    return body
  }

  /** Asks until `check` does not throw: figures are shared for a while, and replicas are behind. */
  async until(view: string, fields: Fields, check: (answer: Answer) => unknown): Promise<void> {
    for (const deadline = Date.now() + WAIT_MS; ; await sleep(100)) {
      try {
        await check(await this.get(view, fields))
        return
      } catch (error) {
        if (Date.now() > deadline) throw error
      }
    }
  }

  /** The texts of the values of a topic's newest records. */
  async values(name: string, fields: Fields = {}): Promise<string[]> {
    return valuesIn(await this.get('records', { name, ...fields }))
  }
}

export function valuesIn({ records }: Answer): string[] {
  return records.map(({ value }: Answer) => value.text)
}

/** The rows of a page of a list, each as an array of these fields. */
export function columns({ rows }: Answer, ...fields: string[]): unknown[][] {
  return rows.map((row: Answer) => fields.map(field => row[field]))
}

export async function startWithPage(options: BrokerOptions = {}): Promise<[Broker, PageClient]> {
  const page = await PageClient.onFreePort()
  return [await Broker.start({ ...options, http: { ...options.http, port: page.port } }), page]
}

/** Joins an empty group as its only member, which then has these partitions of a topic. */
export async function join(
  address: string,
  groupId: string,
  topic: string,
  partitions: readonly number[],
): Promise<string> {
  const request = joinRequest({ groupId, sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 })
  const { memberId, generationId } = await call(address, 'JoinGroup', 3, request)
  const name = Buffer.from(topic)
  const assignment = Buffer.alloc(16 + name.length + 4 * partitions.length)
  let at = assignment.writeInt16BE(name.length, assignment.writeInt32BE(1, 2))
  at += name.copy(assignment, at)
  for (const number of [partitions.length, ...partitions]) at = assignment.writeInt32BE(number, at)
  const assignments = [{ memberId, assignment }]
  const synced = await call(address, 'SyncGroup', 3, {
    groupId,
    memberId,
    generationId,
    assignments,
  })
  assert.equal(synced.errorCode, 0)
  return memberId
}
