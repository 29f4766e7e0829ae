/** Kafka's numbers for the parts of an ACL. ANY and MATCH occur only in filters. */
export const ANY = 1

export const RESOURCE = {
  TOPIC: 2,
  GROUP: 3,
  CLUSTER: 4,
  TRANSACTIONAL_ID: 5,
  DELEGATION_TOKEN: 6,
  USER: 7,
} as const

export const OPERATION = {
  ALL: 2,
  READ: 3,
  WRITE: 4,
  CREATE: 5,
  DELETE: 6,
  ALTER: 7,
  DESCRIBE: 8,
  CLUSTER_ACTION: 9,
  DESCRIBE_CONFIGS: 10,
  ALTER_CONFIGS: 11,
  IDEMPOTENT_WRITE: 12,
  CREATE_TOKENS: 13,
  DESCRIBE_TOKENS: 14,
  TWO_PHASE_COMMIT: 15,
} as const

export const PATTERN = { LITERAL: 3, PREFIXED: 4 } as const
/** Finds the ACLs that apply to a name: its own, those of its prefixes, and the wildcard's. */
export const MATCH = 2

export const PERMISSION = { DENY: 2, ALLOW: 3 } as const

/** Stands for every host, and as a literal name for every resource of a type. */
export const WILDCARD = '*'
export const EVERYBODY = 'User:*'
/** The name of the only resource of the type CLUSTER. */
export const CLUSTER_NAME = 'kafka-cluster'

/** @returns undefined: the table does not have this number */
export function nameIn(codes: Readonly<Record<string, number>>, code: number): string | undefined {
  return Object.keys(codes).find(name => codes[name] === code)
}
