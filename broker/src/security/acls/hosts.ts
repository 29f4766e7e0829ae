/** The host of an ACL: the wildcard, an IP address, or a range of them such as 10.0.0.0/8. */
import { BlockList, isIP, isIPv6, SocketAddress } from 'node:net'
import { WILDCARD } from './codes.ts'

export type HostTest = (host: string) => boolean

const RANGE = /^([^/]+)\/(\d{1,3})$/
const IPV4_IN_IPV6 = /^::ffff:(?=\d+\.)/
/** Before a zone, libuv reads only so many characters: it fails, or finds another address. */
const ZONED_LENGTH_MAX = 39

/**
 * An IPv6 address has many spellings, and a server on `::` sees IPv4 clients in IPv6's form.
 * @returns undefined: it looks like an address, but the system cannot read it
 */
function spelled(host: string): string | undefined {
  if (!isIPv6(host)) return host
  if (host.indexOf('%') > ZONED_LENGTH_MAX) return undefined
  try {
    return new SocketAddress({ address: host, family: 'ipv6' }).address.replace(IPV4_IN_IPV6, '')
  } catch {
    // isIPv6() is a pattern of Node, and not the system's parser.
    return undefined
  }
}

/** Whether includesAddress() can read this host. A name can be read, and includes nobody. */
export function isReadable(host: string): boolean {
  return host !== '' && (host.includes('/') ? rangeOf(host) : spelled(host)) !== undefined
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIPv6(address) ? 'ipv6' : 'ipv4'
}

/** @returns undefined: the text is no range */
function rangeOf(host: string): BlockList | undefined {
  const [, address = '', bits] = RANGE.exec(host) ?? []
  if (isIP(address) === 0 || Number(bits) > (isIPv6(address) ? 128 : 32)) return undefined
  if (spelled(address) === undefined) return undefined
  const range = new BlockList()
  range.addSubnet(address, Number(bits), familyOf(address))
  return range
}

/**
 * Tells for the hosts of ACLs whether they include a client's address. Names are not resolved. A
 * stored host that cannot be read includes nobody.
 */
export function includesAddress(clientAddress: string): HostTest {
  const address = spelled(clientAddress) ?? clientAddress
  return host =>
    host === WILDCARD ||
    spelled(host) === address ||
    rangeOf(host)?.check(address, familyOf(address)) === true
}
