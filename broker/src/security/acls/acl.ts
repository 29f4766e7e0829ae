/**
 * An ACL: its row in the registry (docs/inside/broker.md), its checks, and the filters that find
 * it.
 */
import { createHash } from 'node:crypto'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { int8, type StructOf, string, struct } from '../../protocol/schema.ts'
import type { TableKind } from '../../topics/row-table.ts'
import { rowFormat } from '../../topics/rows.ts'
import {
  ANY,
  CLUSTER_NAME,
  MATCH,
  nameIn,
  OPERATION,
  PATTERN,
  PERMISSION,
  RESOURCE,
  WILDCARD,
} from './codes.ts'
import { isReadable } from './hosts.ts'

/** The limit of a name, a principal and a host. */
const TEXT_BYTES_MAX = 1024

const fields = {
  resourceType: int8,
  resourceName: string,
  patternType: int8,
  principal: string,
  host: string,
  operation: int8,
  permissionType: int8,
}
export type Acl = StructOf<typeof fields>

export const ACLS: TableKind<Acl> = { prefix: 'acl/', format: rowFormat(struct(fields)) }

/** Equal ACLs have one key, so none is stored twice. */
export function keyOf(acl: Acl): string {
  return createHash('sha256').update(ACLS.format.encode(acl)).digest('hex')
}

/** ANY or null matches every value. */
export interface AclFilter {
  readonly resourceTypeFilter: number
  readonly resourceNameFilter: string | null
  readonly patternTypeFilter: number
  readonly principalFilter: string | null
  readonly hostFilter: string | null
  readonly operation: number
  readonly permissionType: number
}

/** @throws KafkaError INVALID_REQUEST */
export function checkAcl(acl: Acl): void {
  const { resourceType, resourceName, principal, host } = acl
  checkCode('resource type', RESOURCE, resourceType)
  checkCode('pattern type', PATTERN, acl.patternType)
  checkCode('operation', OPERATION, acl.operation)
  checkCode('permission type', PERMISSION, acl.permissionType)
  if ([resourceName, principal, host].some(text => Buffer.byteLength(text) > TEXT_BYTES_MAX)) {
    throw invalid(`the name, principal and host of an ACL have at most ${TEXT_BYTES_MAX} bytes`)
  }
  if (resourceName === '') throw invalid('the name of the resource is empty')
  if (resourceType === RESOURCE.CLUSTER && resourceName !== CLUSTER_NAME) {
    throw invalid(`the cluster has the name ${CLUSTER_NAME}, not ${resourceName}`)
  }
  if (!principal.includes(':')) {
    throw invalid(`a principal has a type and a name, as in User:alice; ${principal} does not`)
  }
  if (!isReadable(host)) {
    throw invalid(`a host is *, an address or a range such as 10.0.0.0/8, not '${host}'`)
  }
}

/** @throws KafkaError INVALID_REQUEST */
export function checkFilter(filter: AclFilter): void {
  checkCode('resource type', { ...RESOURCE, ANY }, filter.resourceTypeFilter)
  checkCode('pattern type', { ...PATTERN, ANY, MATCH }, filter.patternTypeFilter)
  checkCode('operation', { ...OPERATION, ANY }, filter.operation)
  checkCode('permission type', { ...PERMISSION, ANY }, filter.permissionType)
}

function checkCode(what: string, codes: Readonly<Record<string, number>>, code: number): void {
  if (nameIn(codes, code) === undefined) throw invalid(`an ACL cannot have the ${what} ${code}`)
}

function invalid(message: string): KafkaError {
  return new KafkaError(ERROR.INVALID_REQUEST, message)
}

export function matches(filter: AclFilter, acl: Acl): boolean {
  return (
    isAnyOr(filter.resourceTypeFilter, acl.resourceType) &&
    isAnyOr(filter.operation, acl.operation) &&
    isAnyOr(filter.permissionType, acl.permissionType) &&
    (filter.principalFilter ?? acl.principal) === acl.principal &&
    (filter.hostFilter ?? acl.host) === acl.host &&
    matchesPattern(filter, acl)
  )
}

function matchesPattern(
  { patternTypeFilter, resourceNameFilter: name }: AclFilter,
  { patternType, resourceName }: Acl,
): boolean {
  if (patternTypeFilter !== MATCH) {
    return isAnyOr(patternTypeFilter, patternType) && (name ?? resourceName) === resourceName
  }
  if (name === null || name === resourceName) return true
  return patternType === PATTERN.LITERAL ? resourceName === WILDCARD : name.startsWith(resourceName)
}

function isAnyOr(wanted: number, code: number): boolean {
  return wanted === ANY || wanted === code
}
