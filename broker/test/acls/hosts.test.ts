/** Goal: a host that the system cannot read is refused, and a stored one stops nobody. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { Authorizer } from '../../src/security/acls/authorizer.ts'
import { OPERATION, PERMISSION, RESOURCE } from '../../src/security/acls/codes.ts'
import { aclsOf, allow, codesIn, create, Guarded } from './support.ts'

const LONG = '0000:0000:0000:0000:0000:ffff:192.168.100.200%eth0'
/** Without its last digit, it is another address. */
const CUT = '0000:0000:0000:0000:0000:ffff:10.0.0.123%eth0'
const ODD = [LONG, `${LONG}/64`, CUT]

test('CreateAcls refuses them, and takes a short address with a zone', async () => {
  await using guarded = await Guarded.start()
  const acls = [...ODD, 'fe80::1%eth0'].map(host => allow('READ', 'TOPIC', 't', { host }))
  assert.deepEqual(
    codesIn(await create(guarded.admin, acls)),
    ODD.map(() => ERROR.INVALID_REQUEST),
  )
  assert.deepEqual(
    (await aclsOf(guarded.admin)).map(({ host }) => host),
    ['fe80::1%eth0'],
  )
})

test('a stored one includes nobody', () => {
  const denial = { principal: 'User:*', permissionType: PERMISSION.DENY }
  const acls = ODD.map(host => allow('ALL', 'TOPIC', 't', { ...denial, host }))
  acls.push(allow('READ', 'TOPIC', 't', { principal: 'User:*' }))
  const stored = { rows: new Map(acls.map(acl => [acl.host, acl])), revision: 1 }
  const authorizer = new Authorizer(stored, { superUsers: ['User:admin'], allowIfNoAcls: false })
  for (const principal of ['User:admin', 'User:bob']) {
    const rights = authorizer.rightsOf({ principal, host: '10.0.0.12' })
    assert.ok(rights.may(OPERATION.READ, RESOURCE.TOPIC, 't'), principal)
  }
})

test('a client without an address gets the denials of all hosts, and the permissions of none', () => {
  const acls = [
    allow('READ', 'TOPIC', '*'),
    allow('READ', 'TOPIC', 'denied', { host: '10.0.0.0/8', permissionType: PERMISSION.DENY }),
    allow('WRITE', 'TOPIC', '*', { host: '0.0.0.0/0' }),
  ]
  const stored = { rows: new Map(acls.map(acl => [acl.host, acl])), revision: 1 }
  const authorizer = new Authorizer(stored, { superUsers: [], allowIfNoAcls: false })
  const rights = authorizer.rightsOf({ principal: 'User:ANONYMOUS', host: '' })
  assert.ok(rights.may(OPERATION.READ, RESOURCE.TOPIC, 'open'))
  assert.ok(!rights.may(OPERATION.READ, RESOURCE.TOPIC, 'denied'))
  assert.ok(!rights.may(OPERATION.WRITE, RESOURCE.TOPIC, 'open'))
})
