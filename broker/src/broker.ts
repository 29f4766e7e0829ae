/** Puts the parts of a broker together, and ends them in order. */
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Metastore, serveAdmin, serveStatusPage } from 'waymark'
import { GroupCoordinator } from './groups/coordinator.ts'
import { Logs } from './log/logs.ts'
import { Listener } from './network/listener.ts'
import { MemoryBudget } from './network/memory-budget.ts'
import { type BrokerOptions, checkOptions } from './options.ts'
import type { BrokerContext } from './requests/context.ts'
import { serveRequest } from './requests/serve.ts'
import { ProducerIds } from './topics/producer-ids.ts'
import { TopicRegistry } from './topics/registry.ts'
import { Upkeep } from './upkeep/retention.ts'

/** Addresses on which a server listens everywhere, and which clients cannot connect to. */
const EVERYWHERE: ReadonlySet<string> = new Set(['0.0.0.0', '::'])

export class Broker implements AsyncDisposable {
  /** For the `brokers` or `bootstrap.servers` of a client: host and port. */
  readonly address: string
  /** The metastore that has the broker's metadata. */
  readonly store: Metastore
  readonly #stop: () => Promise<void>
  #closing: Promise<void> | undefined

  private constructor(address: string, store: Metastore, stop: () => Promise<void>) {
    this.address = address
    this.store = store
    this.#stop = stop
  }

  /**
   * Starts a broker in this process. Without options it listens on a free port of 127.0.0.1, and
   * everything that it has is gone after close().
   * @throws MetastoreError INVALID_REQUEST naming an option, and the errors of Metastore.open();
   *   the error of the system when the port is taken
   */
  static async start(options: BrokerOptions = {}): Promise<Broker> {
    const checked = checkOptions(options)
    const { metastore } = options
    const isOwn = !(metastore instanceof Metastore)
    const temporary = metastore === undefined ? await mkdtemp(join(tmpdir(), 'broker-')) : undefined
    /** Functions that end what start() has begun. stop() calls the last one first. */
    const ends: (() => unknown)[] = []
    if (temporary !== undefined) ends.push(() => rm(temporary, { recursive: true, force: true }))
    const stop = async (): Promise<void> => {
      for (const end of ends.splice(0).reverse()) await end()
    }
    try {
      const store = isOwn ? await Metastore.open(metastore ?? inMemory(temporary ?? '')) : metastore
      if (isOwn) ends.push(() => store.close())
      const page = options.http && (await serveStatusPage(store, options.http))
      ends.push(() => page?.close())
      const admin = options.admin && (await serveAdmin(store, options.admin))
      ends.push(() => admin?.close())
      const { nodeId, clusterId } = await store.status()
      const topics = await TopicRegistry.open(store)
      const logs = new Logs(store, { ...checked, nodeId })
      const { groupInitialDelayMs: initialDelayMs, groupSessionMs: sessionMs, logger } = checked
      const groups = new GroupCoordinator(store, { nodeId, initialDelayMs, sessionMs, logger })
      const advertised = { host: '', port: 0 }
      const broker: BrokerContext = {
        ...{ store, nodeId, clusterId, advertised, options: checked, logger },
        ...{ topics, producerIds: new ProducerIds(store), logs, groups },
      }
      const upkeep = new Upkeep(broker)
      ends.push(() => upkeep.close())
      const listener = await listen(broker)
      ends.push(() => listener.close())
      // Answers to what was committed leave before their connections end.
      ends.push(() => logs.close())
      ends.push(() => groups.close())
      ends.push(() => listener.stop())
      const { listen: own, advertise } = checked
      advertised.host = advertise?.host ?? (EVERYWHERE.has(own.host) ? hostname() : own.host)
      advertised.port = advertise?.port ?? listener.port
      return new Broker(`${advertised.host}:${advertised.port}`, store, stop)
    } catch (error) {
      await stop()
      throw error
    }
  }

  /** Commits and answers what producers have sent, and ends everything that start() began. */
  close(): Promise<void> {
    this.#closing ??= this.#stop()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** One shard starts fewest threads, and nobody needs the data after a crash. */
function inMemory(dataDir: string): Parameters<typeof Metastore.open>[0] {
  return { dataDir, objectStore: `memory:${randomUUID()}`, shards: 1, durability: 'os' }
}

function listen(broker: BrokerContext): Promise<Listener> {
  const { listen: own, connectionsMax, requestBytesMax, pendingBytesMax } = broker.options
  return Listener.open({
    ...{ ...own, connectionsMax, frameBytesMax: requestBytesMax },
    requestMemory: new MemoryBudget(pendingBytesMax),
    answerMemory: new MemoryBudget(pendingBytesMax),
    serve: (frame, connection) => serveRequest(broker, frame, connection),
    onError(error, client) {
      broker.logger.warn({ err: error, client: client?.remoteAddress }, 'a connection was closed')
    },
  })
}
