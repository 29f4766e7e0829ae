/**
 * Goal: a request meets the steps in the order of the picture in serve.ts, and only those that its
 * broker needs; an API cannot be written without one of its fields.
 * Method: one API whose steps write down their names, and a frame that asks for it.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Counts } from '../../src/metrics/counts.ts'
import { NO_LOGIN } from '../../src/network/identity.ts'
import type { Api } from '../../src/requests/api.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { refuseWrite } from '../../src/requests/on-replica.ts'
import { serveRequest } from '../../src/requests/serve.ts'
import { API_TABLE } from '../../src/requests/table.ts'

/** ListGroups of version 0, without a client id. */
const FRAME = Buffer.from('0010000000000001ffff', 'hex')
const CONNECTION = { ...NO_LOGIN, remoteAddress: '127.0.0.1', isClosed: false, close() {} }

async function stepsMet(t: TestContext, parts: object, hasOuter: boolean): Promise<string[]> {
  const met: string[] = []
  const step =
    (name: string) =>
    <T>(_: unknown, next: () => T): T => {
      met.push(name)
      return next()
    }
  const real = { ...API_TABLE.ListGroups }
  t.after(() => Object.assign(API_TABLE.ListGroups, real))
  const traced: Partial<Api<'ListGroups'>> = {
    steps: { onReplica: step('onReplica'), inCluster: step('inCluster') },
    rights: access => step('rights')(access, () => access.handle()),
    handle: async () => step('handle')(null, () => undefined),
  }
  Object.assign(API_TABLE.ListGroups, traced)
  const broker = { counts: new Counts(), ...parts } as BrokerContext
  const outer = hasOuter ? { faults: { step: step('faults') }, login: step('login') } : undefined
  await serveRequest(broker, FRAME, CONNECTION, outer)
  return met
}

test('a request meets all steps in the order of the picture', async t => {
  const parts = { leadership: { isAlone: false }, source: {}, acls: { rightsOf() {} } }
  const order = ['faults', 'login', 'onReplica', 'inCluster', 'rights', 'handle']
  assert.deepEqual(await stepsMet(t, parts, true), order)
})

test('on a single broker without ACLs it goes straight to its handler', async t => {
  assert.deepEqual(await stepsMet(t, { leadership: { isAlone: true } }, false), ['handle'])
})

test('a read replica refuses the APIs that change records, topics or configs', () => {
  const refused = Object.entries(API_TABLE).filter(([, api]) => api.steps.onReplica === refuseWrite)
  assert.deepEqual(refused.map(([name]) => name).sort(), [
    'AlterConfigs',
    'AlterPartitionReassignments',
    'CreatePartitions',
    'CreateTopics',
    'DeleteRecords',
    'DeleteTopics',
    'IncrementalAlterConfigs',
    'Produce',
  ])
})

// The check of types fails here if a field of an API becomes optional.
type Heartbeat = Api<'Heartbeat'>
API_TABLE.Heartbeat satisfies Required<Heartbeat> & { steps: Required<Heartbeat['steps']> }
