/**
 * `waymark/internal`: what waymark-broker shares with the metastore beside its public API. It is no
 * part of that API, and changes with each release.
 */

export { unknownVersion } from './codec/errors.ts'
export { webPage } from './main/admin/pages.ts'
export { type StatusFront, serveWithFront } from './main/admin/status-server.ts'
export { foundersOf, objectStatesOf, relativesOf, sourceOf } from './main/api/lineage.ts'
export { hasBucketOnDisk } from './main/api/metastore.ts'
export { type IdRange, IdRanges, partlyUsedIn, partlyUsedSince } from './main/api/partly-used.ts'
export { shardsOfTopic } from './main/api/router.ts'
export { type TopicCandidate, topicCandidates } from './main/api/topic-candidates.ts'
export { usualLeadersOf } from './main/api/usual-leader.ts'
export { roomForRows, roomOfWrite } from './main/api/write-room.ts'
export { checkFields } from './main/base/checks.ts'
export { Loop } from './main/base/loop.ts'
export { printable } from './main/base/printable.ts'
export { Queue } from './main/base/queue.ts'
export { inParallel } from './main/base/slots.ts'
export { hasSigned } from './main/certificates/authorities.ts'
export { Certificates, type TlsPart, untimely } from './main/certificates/certificates.ts'
export { type Element, elementsOf, fieldsOf, oidOf } from './main/certificates/der.ts'
export { pemText } from './main/certificates/pem.ts'
export type { RestoreFlags } from './main/cli/broker-commands.ts'
export { readBytes } from './main/config/text-files.ts'
export { addressText, isLoopback } from './main/net/options.ts'
export { promClient } from './main/node/metrics.ts'
export { listenHost, reachableHost } from './main/options/hosts.ts'
export { SHARDS_IF_NEW } from './main/options/options.ts'
export { replicaObjectStatesOf } from './main/read-replica/read-replica.ts'
export { checkReplicaOptions } from './main/read-replica/replica-options.ts'
export { threadOptions } from './main/threads/thread-options.ts'
export { dropMemoryObjectStore } from './shared/bucket/stores/memory-object-store.ts'
export { clock, microtask, nextTurn, sleep, type Timer } from './shared/clock.ts'
export { makeTemporaryDirectory } from './shared/files/temporary-directory.ts'
export { SpareBuffers } from './shared/spare-buffers.ts'

/** Loaded on demand: only the broker's command needs them. */
export function bucketCommands(): Promise<typeof import('./main/cli/broker-commands.ts')> {
  return import('./main/cli/broker-commands.ts')
}

/** Loaded on demand: only the broker's command needs the parser of YAML. */
export function configReader(): Promise<typeof import('./main/config/broker-config.ts')> {
  return import('./main/config/broker-config.ts')
}
