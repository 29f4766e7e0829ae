/** The two name servers of a network. They know only IPv4 addresses (RFC 1035). */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { NAME_SERVERS } from './network.ts'

const HEADER_BYTES = 12
const TYPE_A = 1
const [FOUND, NO_SUCH_NAME] = [0x8180, 0x8183]
/** A pointer to the question's name, type A, class IN, a TTL of 1 s, and the length 4. */
const RECORD_HEAD = Buffer.from('c00c00010001000000010004', 'hex')

/** @param addresses by name. The scenario may change them later. */
export async function serveNames(addresses: ReadonlyMap<string, string>): Promise<void> {
  for (const own of NAME_SERVERS) {
    const socket = createSocket('udp4', (query, { port, address }) => {
      socket.send(responseTo(query, addresses), port, address)
    })
    await once(socket.bind(53, own), 'listening')
  }
}

function responseTo(query: Buffer, addresses: ReadonlyMap<string, string>): Buffer {
  const labels: string[] = []
  let at = HEADER_BYTES
  for (let length = query[at++]; length > 0; length = query[at++]) {
    labels.push(query.toString('latin1', at, at + length))
    at += length
  }
  const address = addresses.get(labels.join('.'))
  // The response repeats the header and the question, with its own flags and counts of records.
  const head = Buffer.from(query.subarray(0, at + 4)).fill(0, 6, HEADER_BYTES)
  head.writeUInt16BE(address === undefined ? NO_SUCH_NAME : FOUND, 2)
  if (address === undefined || query.readUInt16BE(at) !== TYPE_A) return head
  head.writeUInt16BE(1, 6)
  return Buffer.concat([head, RECORD_HEAD, Buffer.from(address.split('.').map(Number))])
}
