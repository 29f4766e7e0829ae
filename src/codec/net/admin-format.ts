/**
 * The admin protocol (docs/wire-format.md, "The admin port"). It has the frames, the handshake and
 * the TLS of the members' protocol. The kind of a request is ADMIN_VERSION, its payload is
 * `{"call": name, "args": {...}}`, and the payload of its answer is JSON too.
 */
import { FINGERPRINT_BYTES } from '../bucket/cluster-file.ts'
import { invalidRequest } from '../errors.ts'

export const ADMIN_VERSION = 1

/**
 * Every admin port has this identity, so a client needs only its address and the token. A member
 * refuses it, because no cluster has this id. The id is the text "waymark-admin".
 */
export const ADMIN_IDENTITY: { clusterId: string; fingerprint: Uint8Array; nodeId: number } = {
  clusterId: '7761796d-6172-6b2d-6164-6d696e000000',
  fingerprint: new Uint8Array(FINGERPRINT_BYTES),
  nodeId: 1,
}

export function encodeAdminCall(call: string, args: object): Uint8Array {
  return Buffer.from(JSON.stringify({ call, args }))
}

/** @throws INVALID_REQUEST */
export function decodeAdminCall(kind: number, payload: Uint8Array): { call: string; args: object } {
  if (kind !== ADMIN_VERSION) {
    throw invalidRequest(
      `the node speaks version ${ADMIN_VERSION} of the admin protocol, not ${kind}; use the ` +
        'waymark command that was installed with the node',
    )
  }
  try {
    const { call, args } = JSON.parse(new TextDecoder().decode(payload))
    if (typeof call === 'string' && typeof args === 'object' && args !== null) return { call, args }
  } catch {
    // Not JSON: refused below.
  }
  throw invalidRequest('an admin request must be JSON with the fields call and args')
}
