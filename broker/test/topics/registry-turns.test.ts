/**
 * Goal: large changes of the registry take many turns, and nobody sees half of a table's write.
 * Method: each step takes a whole turn, and the test looks at the copies between all turns.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { nextTurn } from 'waymark/internal'
import { STEP_ITEMS } from '../../src/base/in-slices.ts'
import { TURNS } from '../../src/base/turns.ts'
import { ACLS, type Acl, keyOf } from '../../src/security/acls/acl.ts'
import { Authorizer } from '../../src/security/acls/authorizer.ts'
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../src/security/acls/codes.ts'
import { Patterns } from '../../src/security/acls/patterns.ts'
import { TopicRegistry } from '../../src/topics/registry.ts'
import { openStorage } from '../log/storage.ts'

const COUNT = 8 * STEP_ITEMS
const SETTINGS = { partitions: 1, configs: new Map() }

/** The values that `look` gives between the turns of some work, without repeats. */
async function seenDuring<T>(t: TestContext, work: () => Promise<unknown>, look: () => T) {
  const { mock } = t.mock.method(TURNS, 'hasTime', () => false)
  const seen = [look()]
  let isOver = false
  const working = work().finally(() => {
    isOver = true
  })
  do {
    await nextTurn()
    const value = look()
    if (value !== seen.at(-1)) seen.push(value)
  } while (!isOver)
  await working
  mock.restore()
  return seen
}

function greatestStep(counts: number[]): number {
  return Math.max(...counts.slice(1).map((count, i) => count - counts[i]))
}

test('many ACLs are indexed in several turns, and count from one moment', async t => {
  await using storage = await openStorage()
  const [writer, other] = await Promise.all([1, 2].map(() => TopicRegistry.open(storage.store)))
  const acls = Array.from({ length: COUNT }, (_, i): Acl => {
    const kinds = { resourceType: RESOURCE.TOPIC, patternType: PATTERN.LITERAL }
    const right = { operation: OPERATION.READ, permissionType: PERMISSION.ALLOW }
    return { ...kinds, ...right, resourceName: `t${i}`, principal: 'User:ann', host: '*' }
  })
  const write = () => writer.table(ACLS).change(() => acls.map(acl => [keyOf(acl), acl]))
  const added = t.mock.method(Patterns.prototype, 'add')
  for (const [registry, work] of [
    [writer, write],
    [other, () => other.refresh()],
  ] as const) {
    const table = registry.table(ACLS)
    const authorizer = new Authorizer(table, { superUsers: [], allowIfNoAcls: true })
    const states = new Set<string>()
    const indexed = await seenDuring(t, work, () => {
      const rights = authorizer.rightsOf({ principal: 'User:bob', host: '127.0.0.1' })
      const open = acls.filter(acl => rights.may(OPERATION.READ, RESOURCE.TOPIC, acl.resourceName))
      states.add(`${table.rows.size} rows, ${open.length} open`)
      return added.mock.callCount()
    })
    assert.deepEqual([...states], [`0 rows, ${COUNT} open`, `${COUNT} rows, 0 open`])
    assert.ok(greatestStep(indexed) <= 2 * STEP_ITEMS, String(indexed))
  }
})

test('many topics reach a copy in several turns, each state with its own revision', async t => {
  await using storage = await openStorage()
  const [writer, other] = await Promise.all([1, 2].map(() => TopicRegistry.open(storage.store)))
  await writer.createMissing(new Map(Array.from({ length: COUNT }, (_, i) => [`t${i}`, SETTINGS])))
  const counts = new Map<number, number>()
  const countOf = (count: number): number => {
    assert.equal(counts.get(other.revision) ?? count, count)
    counts.set(other.revision, count)
    return count
  }
  const known = await seenDuring(
    t,
    () => other.refresh(),
    () => countOf(other.all().length),
  )
  const configure = () => other.configureBroker('', texts => texts.set('log.retention.ms', '7'))
  const inherited = await seenDuring(
    t,
    configure,
    () => other.all().filter(({ configs }) => configs.retentionMs === 7).length,
  )
  for (const seen of [known, inherited]) {
    assert.equal(seen.at(-1), COUNT)
    assert.ok(greatestStep(seen) <= 2 * STEP_ITEMS, String(seen))
  }
})

test('changes that share a write each have a step', async t => {
  await using storage = await openStorage()
  const registry = await TopicRegistry.open(storage.store)
  const names = Array.from({ length: 20 }, (_, i) => `t${i}`)
  await registry.createMissing(new Map(names.map(name => [name, SETTINGS])))
  let edits = 0
  const configure = () => Promise.all(names.map(name => registry.configure(name, () => edits++)))
  const seen = await seenDuring(t, configure, () => edits)
  assert.equal(edits, names.length)
  assert.ok(greatestStep(seen) <= 2, String(seen))
})
