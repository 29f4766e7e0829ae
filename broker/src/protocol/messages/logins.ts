/** Messages about logins, and about the users who can log in. */
import {
  array,
  bytes,
  int8,
  int16,
  int32,
  int64,
  message,
  nullable,
  since,
  string,
  structs,
} from '../schema.ts'

export const saslHandshakeRequest = message({ api: 17, versions: [0, 1] }, { mechanism: string })

export const saslHandshakeResponse = message(
  { api: 17, versions: [0, 1] },
  { errorCode: int16, mechanisms: array(string) },
)

export const saslAuthenticateRequest = message(
  { api: 36, versions: [0, 2], flexibleFrom: 2 },
  { authBytes: bytes },
)

export const saslAuthenticateResponse = message(
  { api: 36, versions: [0, 2], flexibleFrom: 2 },
  {
    errorCode: int16,
    errorMessage: nullable(string),
    authBytes: bytes,
    sessionLifetimeMs: since(1, int64),
  },
)

export const describeUserScramCredentialsRequest = message(
  { api: 50, versions: [0, 0], flexibleFrom: 0 },
  { users: nullable(structs({ name: string })) },
)

export const describeUserScramCredentialsResponse = message(
  { api: 50, versions: [0, 0], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: nullable(string),
    results: structs({
      user: string,
      errorCode: int16,
      errorMessage: nullable(string),
      credentialInfos: structs({ mechanism: int8, iterations: int32 }),
    }),
  },
)

export const alterUserScramCredentialsRequest = message(
  { api: 51, versions: [0, 0], flexibleFrom: 0 },
  {
    deletions: structs({ name: string, mechanism: int8 }),
    upsertions: structs({
      name: string,
      mechanism: int8,
      iterations: int32,
      salt: bytes,
      saltedPassword: bytes,
    }),
  },
)

export const alterUserScramCredentialsResponse = message(
  { api: 51, versions: [0, 0], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    results: structs({ user: string, errorCode: int16, errorMessage: nullable(string) }),
  },
)
