/**
 * What a simulated node stands on, from its start to its end: the simulation's disk, bucket and
 * connections.
 */
import type { ClusterFile } from '../../../src/codec/bucket/cluster-file.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import type { KnownMembers } from '../../../src/main/cluster/member-book.ts'
import { Racks } from '../../../src/main/cluster/racks.ts'
import type { LogFiles } from '../../../src/main/log/log-files.ts'
import type { NodeWorld } from '../../../src/main/node/world.ts'
import { WatchedIo } from '../../../src/main/threads/watched-io.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { NO_DIRECTORY } from './node-options.ts'
import { Peers, type Wire } from './peers.ts'
import { ioOf } from './sim-io.ts'
import { SimWorkers, type SimWorkersOptions } from './sim-workers.ts'

const NO_CACHE = { write: async () => false, writeRange: async () => false }

export interface SimWorldOptions extends SimWorkersOptions {
  readonly cluster: ClusterFile
  readonly wire: Wire
  /** Replaces the packets of `wire`. */
  readonly listen: NodeWorld['network']['listen']
  readonly files: LogFiles
  readonly segmentBytesMax: number
  readonly bucket: ObjectStore
  readonly book: KnownMembers
}

export class SimWorld implements NodeWorld {
  readonly cluster: ClusterFile
  readonly dataDir: NodeWorld['dataDir'] = {
    ...{ path: '', logDirectory: '', cacheDirectory: NO_DIRECTORY, close: () => {} },
  }
  readonly io: NodeWorld['io']
  readonly log: NonNullable<NodeWorld['log']>
  readonly network: NodeWorld['network']
  readonly workers: SimWorkers
  peers: Peers | undefined

  constructor(options: SimWorldOptions) {
    const { cluster, files, segmentBytesMax, host, wire, book, bucket } = options
    this.cluster = cluster
    this.io = new WatchedIo(ioOf(bucket, () => NO_CACHE))
    this.log = { files, segmentBytesMax }
    this.network = {
      book,
      racks: new Racks({ nodeId: 0, rack: undefined, dataDir: undefined, logger: SILENT }),
      listen:
        options.listen ??
        (async (_, handlers) => {
          this.peers = new Peers(host, wire, handlers)
          return this.peers
        }),
    }
    this.workers = new SimWorkers(options)
  }

  /** Nothing copies the disks of simulated nodes. */
  async claim(): ReturnType<NodeWorld['claim']> {
    const done = async (): Promise<void> => {}
    return { check: done, settle: done, release: done }
  }
}
