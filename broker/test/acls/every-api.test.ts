/**
 * Goal: each API works with exactly its rights. With one of them missing it is refused in each
 * version, changes nothing, and does not tell whether a topic exists.
 * Method: the table in cases.ts. An admin compares the state before and after the requests.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import type { Acl } from '../../src/security/acls/acl.ts'
import { OPERATION } from '../../src/security/acls/codes.ts'
import { CASES, type Case, type Need } from './cases.ts'
import { LONG_MS, type Names, newStage, stateOf } from './stage.ts'
import { allow, ask, codesIn, Guarded } from './support.ts'

const RESOURCES = {
  topic: ['TOPIC', 29],
  fresh: ['TOPIC', 29],
  groupId: ['GROUP', 30],
  cluster: ['CLUSTER', 31],
  transactionalId: ['TRANSACTIONAL_ID', 53],
} as const
const IMPLYING: Readonly<Record<string, readonly string[] | undefined>> = {
  DESCRIBE: ['READ', 'WRITE', 'DELETE', 'ALTER'],
  DESCRIBE_CONFIGS: ['ALTER_CONFIGS'],
}

const guarded = await Guarded.start({ consumerSessionMs: LONG_MS })
const { admin, client } = guarded
after(() => guarded[Symbol.asyncDispose]())

function aclOf([operation, subject]: Need, names: Names): Acl {
  return allow(operation, RESOURCES[subject][0], subject === 'cluster' ? undefined : names[subject])
}

/** All operations on the same resource that do not bring this one with them. */
function besides([needed, subject]: Need): Need[] {
  const giving = ['ALL', needed, ...(IMPLYING[needed] ?? [])]
  const operations = Object.keys(OPERATION) as Need[0][]
  return operations.filter(one => !giving.includes(one)).map(one => [one, subject])
}

async function checkRefusals(api: ApiName, one: Case, missing: Need, names: Names): Promise<void> {
  const [from, to] = one.versions ?? APIS[api].request.versions
  const [, subject, outcome = RESOURCES[subject][1]] = missing
  const others = one.needs.filter(need => need !== missing)
  const before = await stateOf(admin, names)
  for (const further of [[], besides(missing)]) {
    await guarded.grant(...[...others, ...further].map(need => aclOf(need, names)))
    for (let version = from; version <= to; version++) {
      const answer = await ask(client, api, one.request(names), version)
      const text = JSON.stringify(answer)
      const label = `version ${version} without ${missing.slice(0, 2)}: ${text}`
      assert.deepEqual([...new Set(codesIn(answer))], [outcome].filter(Number.isInteger), label)
      if (typeof outcome === 'string') assert.ok(!text.includes(names[outcome]), label)
      if (subject !== 'topic' || further.length > 0 || one.isById) continue
      const absent = await ask(client, api, one.request({ ...names, topic: names.fresh }), version)
      assert.equal(JSON.stringify(absent).replaceAll(names.fresh, names.topic), text, label)
    }
  }
  assert.deepEqual(await stateOf(admin, names), before)
}

async function checkSuccess(api: ApiName, one: Case, names: Names): Promise<void> {
  await guarded.grant(...one.needs.map(need => aclOf(need, names)))
  const before = await stateOf(admin, names)
  const answer = await ask(client, api, one.request(names), one.versions?.[1])
  const text = JSON.stringify(answer)
  assert.deepEqual(codesIn(answer), one.code === undefined ? [] : [one.code], text)
  for (const [, , hidden] of one.needs) {
    if (typeof hidden === 'string') assert.ok(text.includes(names[hidden]), text)
  }
  // This shows that the comparison of states would have noticed a request that got through.
  if (one.changes) assert.notDeepEqual(await stateOf(admin, names), before)
}

for (const api of Object.keys(APIS) as ApiName[]) {
  const cases = CASES[api] as readonly Case[]
  assert.ok(cases?.length > 0, `cases.ts has no case of ${api}`)
  for (const [i, one] of cases.entries()) {
    const needs = one.needs.map(([operation, subject]) => `${operation} on ${subject}`)
    test(`${api}, case ${i + 1}, needs ${needs.join(' and ') || 'nothing'}`, async () => {
      const names = await newStage(guarded, one.steps ?? [])
      for (const missing of one.needs) await checkRefusals(api, one, missing, names)
      await checkSuccess(api, one, names)
    })
  }
}
