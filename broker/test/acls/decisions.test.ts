/**
 * Goal: patterns, hosts, wildcards, denials and implied operations mean what they mean in Kafka.
 * Method: random ACLs over a few names; the authorizer is compared with a model that reads each.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Acl } from '../../src/security/acls/acl.ts'
import { Authorizer } from '../../src/security/acls/authorizer.ts'
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../src/security/acls/codes.ts'
import { includesAddress } from '../../src/security/acls/hosts.ts'

const { ALL, ALTER, ALTER_CONFIGS, DELETE, DESCRIBE, DESCRIBE_CONFIGS, READ, WRITE } = OPERATION
const OPERATIONS = Object.values(OPERATION).filter(operation => operation !== ALL)
const TYPES = [RESOURCE.TOPIC, RESOURCE.GROUP]
const PATTERN_NAMES = ['*', 'a', 'ab', 'abc', 'b', 'a*']
/** Each pattern's own name, and one that only its prefixes match. */
const NAMES = [...PATTERN_NAMES, ...PATTERN_NAMES.map(name => `${name}z`), 'z', '']
/** The hosts of ACLs that include each client's address. */
const HOSTS: Readonly<Record<string, readonly string[]>> = {
  '10.0.0.1': ['*', '10.0.0.1', '10.0.0.0/24'],
  '10.0.1.1': ['*'],
  '::1': ['*', '0:0:0:0:0:0:0:1'],
}

const anyAcl: fc.Arbitrary<Acl> = fc.record({
  resourceType: fc.constantFrom(...TYPES),
  resourceName: fc.constantFrom(...PATTERN_NAMES),
  patternType: fc.constantFrom(PATTERN.LITERAL, PATTERN.PREFIXED),
  principal: fc.constantFrom('User:a', 'User:*', 'User:root', 'Group:a'),
  host: fc.constantFrom(...Object.values(HOSTS).flat(), 'localhost'),
  operation: fc.constantFrom(ALL, WRITE, DESCRIBE, ...OPERATIONS),
  permissionType: fc.constantFrom(PERMISSION.ALLOW, PERMISSION.ALLOW, PERMISSION.DENY),
})

/** @param named the ACLs that apply to the resource */
function isAllowed(named: Acl[], principal: string, host: string, operation: number): boolean {
  const own = named.filter(
    acl => [principal, 'User:*'].includes(acl.principal) && HOSTS[host].includes(acl.host),
  )
  const has = (permission: number, operations: number[]): boolean =>
    own.some(acl => acl.permissionType === permission && operations.includes(acl.operation))
  const implying = [
    ...(operation === DESCRIBE ? [READ, WRITE, DELETE, ALTER] : []),
    ...(operation === DESCRIBE_CONFIGS ? [ALTER_CONFIGS] : []),
  ]
  if (has(PERMISSION.DENY, [ALL, operation])) return false
  return has(PERMISSION.ALLOW, [ALL, operation, ...implying])
}

function appliesTo({ patternType, resourceName }: Acl, name: string): boolean {
  if (patternType === PATTERN.PREFIXED) return name.startsWith(resourceName)
  return resourceName === name || resourceName === '*'
}

function compare(authorizer: Authorizer, acls: Acl[], allowIfNoAcls: boolean): void {
  for (const principal of ['User:a', 'User:b', 'User:root']) {
    for (const [host, type] of Object.keys(HOSTS).flatMap(h => TYPES.map(t => [h, t] as const))) {
      const rights = authorizer.rightsOf({ principal, host })
      const applying = NAMES.map(name =>
        acls.filter(acl => acl.resourceType === type && appliesTo(acl, name)),
      )
      for (const operation of OPERATIONS) {
        const expected = applying.map(
          named =>
            principal === 'User:root' ||
            (allowIfNoAcls && named.length === 0) ||
            isAllowed(named, principal, host, operation),
        )
        const found = NAMES.map(name => rights.may(operation, type, name))
        const label = `${principal} at ${host}, operation ${operation} on type ${type}`
        assert.equal(found.join(), expected.join(), label)
        assert.equal(rights.mayOnAny(operation, type), expected.includes(true), label)
      }
    }
  }
}

test('decisions are those of the model, also after the ACLs have changed', () => {
  const states = fc.array(fc.array(anyAcl, { maxLength: 12 }), { minLength: 2, maxLength: 2 })
  const property = fc.property(states, fc.boolean(), (lists, allowIfNoAcls) => {
    const stored = { rows: new Map<string, Acl>(), revision: 0 }
    const authorizer = new Authorizer(stored, { superUsers: ['User:root'], allowIfNoAcls })
    for (const acls of lists) {
      stored.rows = new Map(acls.map((acl, i) => [String(i), acl]))
      stored.revision++
      compare(authorizer, acls, allowIfNoAcls)
    }
  })
  fc.assert(property, { numRuns: 200 })
})

test('rights are kept until the ACLs change, or until a client has filled the cache', () => {
  const stored = { rows: new Map<string, Acl>(), revision: 0 }
  const authorizer = new Authorizer(stored, { superUsers: [], allowIfNoAcls: false })
  const client = { principal: 'User:a', host: '::1' }
  const first = authorizer.rightsOf(client)
  assert.equal(authorizer.rightsOf({ ...client }), first)
  stored.revision++
  const second = authorizer.rightsOf(client)
  assert.notEqual(second, first)
  for (let i = 0; i < 20_000; i++) second.may(READ, RESOURCE.TOPIC, `topic-${i}`)
  assert.notEqual(authorizer.rightsOf(client), second)
})

test('a host includes an address in all its spellings, and a range those within it', () => {
  const cases: [address: string, host: string, isIncluded: boolean][] = [
    ['::ffff:10.1.2.3', '10.1.2.3', true],
    ['::ffff:10.1.2.3', '10.0.0.0/8', true],
    ['10.1.2.3', '10.1.2.30', false],
    ['10.1.2.3', '10.1.2.4/30', false],
    ['2001:db8::5', '2001:DB8:0:0:0:0:0:5', true],
    ['2001:db8::5', '2001:db8::/32', true],
    ['2001:db9::5', '2001:db8::/32', false],
    ['2001:db8::5', '0.0.0.0/0', false],
    ['127.0.0.1', 'localhost', false],
    ['', '10.0.0.0/8', false],
  ]
  for (const [address, host, isIncluded] of cases) {
    assert.equal(includesAddress(address)(host), isIncluded, `${address} in ${host}`)
  }
})
