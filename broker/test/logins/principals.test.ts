/**
 * Goal: ACLs and super users match a certificate by Kafka's spelling of its subject and by the old
 * one, and no spelling gives it the rights of another certificate.
 * Method: clients with the subjects of subjects.ts, and one ACL at a time.
 * @slow
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, test } from 'node:test'
import { issue, type Subject } from '../../../test/support/authority.ts'
import { Broker } from '../../src/index.ts'
import { PERMISSION } from '../../src/security/acls/codes.ts'
import { spellingsOfSubject } from '../../src/security/logins/subject.ts'
import { ANY_ACL, allow, ask, codesIn, create } from '../acls/support.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { loginOf, ROOT, SERVER } from './issued.ts'
import { type Spelled, SUBJECTS } from './subjects.ts'

const listeners = [{ name: 'open' }, { tls: { ...SERVER, ca: ROOT.cert } }]
const broker = await Broker.start({
  listeners,
  acls: { superUsers: ['User:ANONYMOUS'] },
  topics: { a: {}, b: {}, c: {} },
})
const admin = await WireClient.connect(broker.address)
after(async () => {
  admin.close()
  await broker.close()
})

function connect(subject: Subject, to: Broker = broker): Promise<WireClient> {
  return WireClient.connect(to.addressOf('SSL'), loginOf(issue(subject, { by: ROOT })))
}

/** Replaces all ACLs by these on Describe of topics. */
async function set(
  ...rules: [keyof typeof PERMISSION, name: string, topic: string][]
): Promise<void> {
  await ask(admin, 'DeleteAcls', { filters: [ANY_ACL] })
  const acls = rules.map(([permission, name, topic]) =>
    allow('DESCRIBE', 'TOPIC', topic, {
      principal: `User:${name}`,
      permissionType: PERMISSION[permission],
    }),
  )
  assert.deepEqual(
    codesIn(await create(admin, [...acls, allow('READ', 'GROUP', '*', { principal: 'User:*' })])),
    [],
  )
}

async function seenBy(client: WireClient): Promise<string> {
  const { topics } = await ask(client, 'Metadata', { topics: null })
  return topics
    .map(({ name }) => name)
    .sort()
    .join('')
}

/** These are Kafka's spellings of other subjects, or have lost a letter. */
const AMBIGUOUS = ['CN=x', 'CN=42', 'CN=M\ufffdller']

for (const [name, { subject, kafka, java17, old }] of Object.entries<Spelled>(SUBJECTS)) {
  test(`each spelling denies, and allows unless it may mean another: ${name}`, async () => {
    const spellings = [kafka, java17, old].filter(one => one !== undefined)
    assert.deepEqual(spellingsOfSubject(new X509Certificate(issue(subject).cert)), spellings)
    using client = await connect(subject)
    for (const spelling of spellings) {
      await set(['ALLOW', '*', '*'], ['DENY', spelling, 'a'])
      assert.equal(await seenBy(client), 'bc', spelling)
      await set(['ALLOW', spelling, 'a'])
      assert.equal(await seenBy(client), AMBIGUOUS.includes(spelling) ? '' : 'a', spelling)
    }
  })
}

test('a denial in one spelling beats a permission in the other', async () => {
  const { subject, kafka, old } = SUBJECTS.email
  using client = await connect(subject)
  await set(['ALLOW', kafka, 'a'], ['DENY', old, 'a'], ['ALLOW', old, '*'], ['DENY', kafka, 'b'])
  assert.equal(await seenBy(client), 'c')
})

test("a super user has either spelling, but not another certificate's", async () => {
  const { email, person, universal } = SUBJECTS
  const superUsers = [email.kafka, person.old, universal.old].map(name => `User:${name}`)
  await using own = await Broker.start({ listeners, acls: { superUsers }, topics: { a: {} } })
  const seen: string[] = []
  for (const subject of [email.subject, person.subject, universal.subject, 'x']) {
    using client = await connect(subject, own)
    seen.push(await seenBy(client))
  }
  assert.deepEqual(seen, ['a', 'a', '', 'a'])
})

test("a member's pattern finds topics by both spellings", async () => {
  const { subject, kafka, old } = SUBJECTS.email
  await set(['ALLOW', '*', '*'], ['DENY', old, 'a'], ['DENY', kafka, 'b'])
  using client = await connect(subject)
  const member = { groupId: 'g', memberId: 'm', rebalanceTimeoutMs: 60_000, topicPartitions: [] }
  let [memberEpoch, assigned] = [0, [] as string[]]
  await until('an assignment', async () => {
    const answer = await ask(client, 'ConsumerGroupHeartbeat', {
      ...member,
      memberEpoch,
      subscribedTopicRegex: '.*',
    })
    memberEpoch = answer.memberEpoch
    assigned = answer.assignment?.topicPartitions.map(({ topicId }) => topicId) ?? []
    return assigned.length > 0
  })
  const { topics } = await ask(admin, 'Metadata', { topics: [{ name: 'c' }] })
  assert.deepEqual(assigned, [topics[0].topicId])
})

test('a subject that is empty, or too long to be stored, is refused', async () => {
  for (const subject of [[], [[['2.999.1', 'x'.repeat(20_000)] as const]]]) {
    await assert.rejects(async () => {
      using client = await connect(subject)
      await seenBy(client)
    })
  }
})
