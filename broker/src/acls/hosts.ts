/** The host of an ACL: the wildcard, an IP address, or a range of them such as 10.0.0.0/8. */
import { BlockList, isIP, isIPv6, SocketAddress } from 'node:net'
import { WILDCARD } from './codes.ts'

const RANGE = /^([^/]+)\/(\d{1,3})$/
const IPV4_IN_IPV6 = /^::ffff:(?=\d+\.)/

/** An IPv6 address has many spellings, and a server on `::` sees IPv4 clients in IPv6's form. */
function spelled(host: string): string {
  if (!isIPv6(host)) return host
  return new SocketAddress({ address: host, family: 'ipv6' }).address.replace(IPV4_IN_IPV6, '')
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIPv6(address) ? 'ipv6' : 'ipv4'
}

/** @returns undefined: the text is no range */
export function rangeOf(host: string): BlockList | undefined {
  const [, address = '', bits] = RANGE.exec(host) ?? []
  if (isIP(address) === 0 || Number(bits) > (isIPv6(address) ? 128 : 32)) return undefined
  const range = new BlockList()
  range.addSubnet(address, Number(bits), familyOf(address))
  return range
}

/** Tells for the hosts of ACLs whether they include a client's address. Names are not resolved. */
export function includesAddress(clientAddress: string): (host: string) => boolean {
  const address = spelled(clientAddress)
  return host =>
    host === WILDCARD ||
    spelled(host) === address ||
    rangeOf(host)?.check(address, familyOf(address)) === true
}
