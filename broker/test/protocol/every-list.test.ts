/**
 * Goal: no API works on all entries of a long list in one turn of the event loop. A new API is
 * covered by its schema.
 * Method: each list of each request is sent long to a real broker with ACLs. The decoded entries
 * tell when they are read, and a turn is over after a number of them, whatever the time.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TURNS } from '../../src/base/turns.ts'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import type { Message } from '../../src/protocol/schema.ts'
import { complete } from '../../src/protocol/sketch.ts'
import { ELEMENTS_AT_ONCE } from '../../src/requests/coding.ts'
import { startBroker } from '../support/kit.ts'
import { metadataOf, WireClient } from '../support/wire-client.ts'
import { listsIn, wideSketch } from './wide-sketches.ts'

const LENGTH = ELEMENTS_AT_ONCE + 1000
const TURN_ENTRIES = 300

type Struct = Record<string, unknown>

/** The entries that are read in one turn. */
class Reads {
  most = 0
  readonly inTurn = new Set<unknown>()

  /** A struct counts when a field is read, so that a copy of the list costs nothing. */
  watch(list: unknown[]): unknown[] {
    if (typeof list[0] !== 'object') return this.#watched(list, key => key)
    return list.map(entry => this.#watched(entry as object, () => entry))
  }

  #watched<T extends object>(target: T, entryOf: (key: unknown) => unknown): T {
    return new Proxy(target, {
      get: (_, key) => {
        if (this.inTurn.size === 0) setImmediate(() => this.inTurn.clear())
        this.most = Math.max(this.most, this.inTurn.add(entryOf(key)).size)
        return Reflect.get(target, key)
      },
    })
  }
}

/** The fields by which a request belongs to a transaction or a group. */
async function membership(client: WireClient, api: ApiName, id: string): Promise<Struct> {
  const call = (name: ApiName, sketch: Struct) => {
    const { fields, versions } = APIS[name].request
    return client.call(
      name,
      versions[1],
      complete<never>(fields, sketch as never),
    ) as Promise<Struct>
  }
  if (api.includes('Txn')) {
    const { producerId, producerEpoch } = await call('InitProducerId', {
      ...{ transactionalId: id, transactionTimeoutMs: 600_000, producerId: -1, producerEpoch: -1 },
    })
    return {
      ...{ transactionalId: id, producerId, producerEpoch, groupId: id, memberId: '' },
      v3AndBelowTransactionalId: id,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
    }
  }
  if (api === 'ConsumerGroupHeartbeat') return { groupId: id }
  const member = { groupId: id, groupInstanceId: id, memberId: '' }
  if (api === 'JoinGroup') return member
  if (api !== 'SyncGroup' && api !== 'LeaveGroup') return { groupId: id, memberId: '' }
  const { memberId, generationId } = await call('JoinGroup', {
    ...{ ...member, sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 1 },
    ...{ protocolType: 'consumer', protocols: [{ name: 'range' }] },
  })
  return { ...member, memberId, generationId, protocolName: 'range' }
}

test('no turn reads all of a long list', { timeout: 600_000 }, async t => {
  await using kit = await startBroker({
    autoCreateTopics: false,
    groupInitialDelayMs: 0,
    acls: { allowIfNoAcls: true },
  })
  using client = await WireClient.connect(kit.broker.address)
  let reads = new Reads()
  const { hasTime } = TURNS
  TURNS.hasTime = () => hasTime.call(TURNS) && reads.inTurn.size < TURN_ENTRIES
  t.after(() => Reflect.deleteProperty(TURNS, 'hasTime'))

  const long: string[] = []
  let readLists = 0
  for (const api of Object.keys(APIS) as ApiName[]) {
    const request = APIS[api].request as Message<Struct>
    const { fields, readInSteps, versions } = request
    const version = versions[1]
    const paths = listsIn(fields, version)
    if (paths.length === 0) continue
    // A topic for each API: one of them deletes it.
    const name = api
    await kit.createTopic(name)
    const [{ topicId }] = (await metadataOf(kit.broker.address, name)).topics
    const shape = { api, version, length: LENGTH, topic: { name, topicId } }
    for (const path of paths) {
      const id = `${api} ${path.join('.')}`
      const sketch = { ...wideSketch(shape, fields, path), ...(await membership(client, api, id)) }
      // ACLs on the unknown topics would hide them from the later APIs.
      if (api === 'CreateAcls') for (const one of sketch.creations as Struct[]) one.resourceType = 7
      reads = new Reads()
      request.readInSteps = function* (...call) {
        const content = yield* readInSteps(...call)
        const owner = path.slice(0, -1).reduce((one, key) => (one[key] as Struct[])[0], content)
        const last = path.at(-1) as string
        owner[last] = reads.watch(owner[last] as unknown[])
        return content
      }
      await client.call(api, version, complete<never>(fields, sketch as never))
      request.readInSteps = readInSteps
      if (reads.most > LENGTH / 2) long.push(`${id}: ${reads.most}`)
      if (reads.most > 0) readLists++
    }
  }
  assert.deepEqual(long, [])
  assert.ok(readLists > 60, `only ${readLists} lists were read`)
})
