/** The options of a transport: the identity of its node, how nodes prove theirs, and limits. */
import { BlockList, isIP } from 'node:net'
import type { VersionRange } from '../../codec/versions.ts'
import type { Logger } from '../base/logger.ts'
import type { Clock } from './clock.ts'
import { networkLimitMs } from './network-limit.ts'
import type { BucketEvidence } from './peer-buckets.ts'

export interface PeerAddress {
  readonly host: string
  readonly port: number
}

export interface Member extends PeerAddress {
  readonly nodeId: number
}

/** PEM texts: this node's key and certificate, and the authority that signs those of all nodes. */
export interface TlsOptions {
  readonly key: string
  readonly cert: string
  readonly ca: string
}

export interface TransportOptions {
  readonly clusterId: string
  /** clusterFingerprint() of cluster.json. Members with another one are refused. */
  readonly fingerprint: Uint8Array
  /** Without it, a node on a copy of the bucket is not refused. */
  readonly bucket?: BucketEvidence | undefined
  readonly nodeId: number
  /** This node's zone, which its peers learn: see Transport.rackOf(). */
  readonly rack?: string | undefined
  /** Default: WIRE_VERSIONS. */
  readonly wireVersions?: VersionRange
  /** Port 0: any free port. */
  readonly listen: PeerAddress
  /** The node only dials, and ignores `listen`. */
  readonly isStateless?: boolean
  /** Mutual TLS with certificates. With neither `tls` nor `secret`, connections are plain TCP. */
  readonly tls?: TlsOptions | undefined
  /** For TLS with a key that is derived from this text. With `tls`, a member needs both. */
  readonly secret?: string | undefined
  readonly logger: Logger
  /** The time limits grow with it (network-limit.ts). */
  readonly electionTimeoutMs?: number
  /** Without it, connections get no bypass (bypass.ts). */
  readonly heartbeatIntervalMs?: number
  readonly limits?: Partial<TransportLimits>
  /** Default: the system's. */
  readonly clock?: Clock
  /** From [0, 1), for the jitter of reconnections. Default Math.random. */
  readonly random?: () => number
}

export type TransportLimits = Readonly<typeof TRANSPORT_LIMITS>

export const TRANSPORT_LIMITS = {
  /** How long a handshake may take, TLS included. */
  handshakeTimeoutMs: 5000,
  /** How long a new process waits for the comparison of its bucket, before it is used without. */
  bucketProofMs: 5000,
  /** Connections in their handshake. One more closes the oldest. */
  strangersMax: 256,
  /** Members that are connected to this node. */
  membersMax: 128,
  /** Stateless nodes that are connected. They count apart, so that they lock out no member. */
  statelessMax: 1024,
  /**
   * Bytes that wait for the socket of one connection, 32 MiB. Beyond this, Raft messages are
   * dropped and requests refused; beyond four times as much, the connection is closed.
   */
  backlogBytesMax: 33_554_432,
  /** Requests without an answer, for each connection and direction. */
  requestsMax: 1024,
  /** Bytes of the payloads of these requests, 32 MiB. A single request always fits. */
  requestBytesMax: 33_554_432,
  /** After so long without a frame, this node sends a ping. */
  pingIntervalMs: 1000,
  /** After this number of pings without any frame, the connection is closed. */
  silentPingsMax: 5,
  /** The wait before the second attempt to connect. It doubles with each attempt. */
  reconnectMsMin: 50,
  /** The longest such wait. */
  reconnectMsMax: 2000,
}

export function limitsOf(
  options: Pick<TransportOptions, 'electionTimeoutMs' | 'limits'>,
): TransportLimits {
  const { handshakeTimeoutMs, pingIntervalMs, silentPingsMax } = TRANSPORT_LIMITS
  const silenceMs = networkLimitMs(silentPingsMax * pingIntervalMs, options)
  return {
    ...TRANSPORT_LIMITS,
    handshakeTimeoutMs: networkLimitMs(handshakeTimeoutMs, options),
    bucketProofMs: networkLimitMs(TRANSPORT_LIMITS.bucketProofMs, options),
    silentPingsMax: Math.ceil(silenceMs / pingIntervalMs),
    ...options.limits,
  }
}

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')

/** Whether only this machine can connect to the host. */
export function isLoopback(host: string): boolean {
  const version = isIP(host)
  if (version === 0) return host === 'localhost'
  return LOOPBACK.check(host, version === 4 ? 'ipv4' : 'ipv6')
}

/** `host:port`, with an IPv6 address in brackets. */
export function addressText({ host, port }: PeerAddress): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`
}

export function isSameAddress(one: PeerAddress, other: PeerAddress): boolean {
  return one.host === other.host && one.port === other.port
}
