/** A broker with ACLs, on which the tested client is ANONYMOUS and an admin sets its rights. */
import assert from 'node:assert/strict'
import { Broker, type BrokerOptions } from '../../src/index.ts'
import { ANONYMOUS } from '../../src/network/identity.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { complete, type Sketch } from '../../src/protocol/sketch.ts'
import type { Acl, AclFilter } from '../../src/security/acls/acl.ts'
import {
  ANY,
  CLUSTER_NAME,
  OPERATION,
  PATTERN,
  PERMISSION,
  RESOURCE,
} from '../../src/security/acls/codes.ts'
import { logIn } from '../logins/support.ts'
import { WireClient } from '../support/wire-client.ts'

export const ADMIN = { user: 'admin', password: 'the password of the admin' }
export const ADMINS = 'admins'

/** The first listener needs no login. */
export const GUARDED = {
  listeners: [{ name: 'open' }, { name: ADMINS, sasl: ['SCRAM-SHA-256'] }],
  users: { [ADMIN.user]: ADMIN.password },
  acls: { superUsers: ['User:admin'] },
} satisfies BrokerOptions

export const ANY_ACL: AclFilter = {
  ...{ resourceTypeFilter: ANY, resourceNameFilter: null, patternTypeFilter: ANY },
  ...{ principalFilter: null, hostFilter: null, operation: ANY, permissionType: ANY },
}

/** An ACL that allows ANONYMOUS an operation on a literal name. */
export function allow(
  operation: keyof typeof OPERATION,
  type: keyof typeof RESOURCE,
  resourceName: string = CLUSTER_NAME,
  more: Partial<Acl> = {},
): Acl {
  return {
    ...{ resourceType: RESOURCE[type], resourceName, patternType: PATTERN.LITERAL },
    ...{ principal: ANONYMOUS, host: '*' },
    ...{ operation: OPERATION[operation], permissionType: PERMISSION.ALLOW, ...more },
  }
}

/** Sends a request whose other fields have their defaults; by default in the newest version. */
export function ask<N extends ApiName>(
  client: WireClient,
  api: N,
  sketch: Sketch<RequestOf<N>>,
  version: number = APIS[api].request.versions[1],
): Promise<ResponseOf<N>> {
  return client.call(api, version, complete<RequestOf<N>>(APIS[api].request.fields, sketch))
}

/** All error codes of an answer but NONE, in their order. */
export function codesIn(answer: unknown): number[] {
  const found = JSON.stringify(answer).matchAll(/"(?:partitionE|e)rrorCode":(-?[1-9]\d*)/g)
  return Array.from(found, ([, code]) => Number(code))
}

export function create(
  client: WireClient,
  acls: readonly Acl[],
): Promise<ResponseOf<'CreateAcls'>> {
  const creations = acls.map(acl => ({ ...acl, resourcePatternType: acl.patternType }))
  return ask(client, 'CreateAcls', { creations })
}

export async function aclsOf(client: WireClient, filter: Partial<AclFilter> = {}): Promise<Acl[]> {
  const { errorCode, resources } = await ask(client, 'DescribeAcls', { ...ANY_ACL, ...filter })
  assert.equal(errorCode, 0)
  return resources.flatMap(({ acls, ...resource }) => acls.map(acl => ({ ...resource, ...acl })))
}

export function logInAdmin(address: string): Promise<WireClient> {
  return logIn(address, { ...ADMIN, mechanism: 'SCRAM-SHA-256' })
}

export class Guarded implements AsyncDisposable {
  readonly broker: Broker
  readonly admin: WireClient
  readonly client: WireClient

  private constructor(broker: Broker, admin: WireClient, client: WireClient) {
    this.broker = broker
    this.admin = admin
    this.client = client
  }

  static async start(options: BrokerOptions = {}): Promise<Guarded> {
    return await Guarded.on(await Broker.start({ ...GUARDED, ...options }))
  }

  /** @param broker was started with GUARDED, and ends with this object */
  static async on(broker: Broker): Promise<Guarded> {
    const admin = await logInAdmin(broker.addressOf(ADMINS))
    return new Guarded(broker, admin, await WireClient.connect(broker.address))
  }

  /** Replaces all ACLs of ANONYMOUS. */
  async grant(...acls: Acl[]): Promise<void> {
    const filters = [{ ...ANY_ACL, principalFilter: ANONYMOUS }]
    assert.deepEqual(codesIn(await ask(this.admin, 'DeleteAcls', { filters })), [])
    assert.deepEqual(codesIn(await create(this.admin, acls)), [])
  }

  async idOf(name: string): Promise<string> {
    const request = { topics: [{ name }], allowAutoTopicCreation: false }
    return (await ask(this.admin, 'Metadata', request)).topics[0].topicId
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.admin.close()
    this.client.close()
    await this.broker.close()
  }
}
