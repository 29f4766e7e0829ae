/** Messages about ACLs. As in Kafka 4, version 0 is not offered: it has no patterns. */
import { int8, int16, int32, message, nullable, string, structs } from '../schema.ts'

const outcome = { errorCode: int16, errorMessage: nullable(string) }
const resource = { resourceType: int8, resourceName: string, patternType: int8 }
const entry = { principal: string, host: string, operation: int8, permissionType: int8 }
const filter = {
  resourceTypeFilter: int8,
  resourceNameFilter: nullable(string),
  patternTypeFilter: int8,
  principalFilter: nullable(string),
  hostFilter: nullable(string),
  operation: int8,
  permissionType: int8,
}

export const describeAclsRequest = message({ api: 29, versions: [1, 3], flexibleFrom: 2 }, filter)

export const describeAclsResponse = message(
  { api: 29, versions: [1, 3], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    ...outcome,
    resources: structs({ ...resource, acls: structs(entry) }),
  },
)

export const createAclsRequest = message(
  { api: 30, versions: [1, 3], flexibleFrom: 2 },
  {
    creations: structs({
      resourceType: int8,
      resourceName: string,
      resourcePatternType: int8,
      ...entry,
    }),
  },
)

export const createAclsResponse = message(
  { api: 30, versions: [1, 3], flexibleFrom: 2 },
  { throttleTimeMs: int32, results: structs(outcome) },
)

export const deleteAclsRequest = message(
  { api: 31, versions: [1, 3], flexibleFrom: 2 },
  { filters: structs(filter) },
)

export const deleteAclsResponse = message(
  { api: 31, versions: [1, 3], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    filterResults: structs({
      ...outcome,
      matchingAcls: structs({ ...outcome, ...resource, ...entry }),
    }),
  },
)
