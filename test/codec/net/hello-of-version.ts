import { encodeHello, type Hello } from '../../../src/codec/net/handshake-format.ts'

/** The hello of a node that speaks another version of the protocol. */
export function helloOfVersion(hello: Hello, version: number): Uint8Array {
  return encodeHello(hello, { oldest: version, newest: version })
}
