/** Puts the parts of a broker together, and ends them in order. */
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Metastore, type MetastoreOptions, serveAdmin, serveStatusPage } from 'waymark'
import {
  addressText,
  clock,
  dropMemoryObjectStore,
  hasBucketOnDisk,
  SHARDS_IF_NEW,
} from 'waymark/internal'
import { flushAtEnd, waitUntil } from './ending.ts'
import { GroupCoordinator } from './groups/coordinator.ts'
import { Logs } from './log/logs.ts'
import { Listener } from './network/listener.ts'
import { MemoryBudget } from './network/memory-budget.ts'
import { type BrokerOptions, checkOptions } from './options.ts'
import type { BrokerContext } from './requests/context.ts'
import { RefusalLog } from './requests/refusal-log.ts'
import { serveRequest } from './requests/serve.ts'
import { CallRunner } from './testing/call-runner.ts'
import { Faults } from './testing/faults.ts'
import { TestCalls, type TestParts } from './testing/test-calls.ts'
import { createMissingTopics } from './testing/writing.ts'
import { ProducerIds } from './topics/producer-ids.ts'
import { TopicRegistry } from './topics/registry.ts'
import { MovableClock } from './upkeep/movable-clock.ts'
import { Upkeep } from './upkeep/retention.ts'

/** Addresses on which a server listens everywhere, and which clients cannot connect to. */
const EVERYWHERE: ReadonlySet<string> = new Set(['0.0.0.0', '::'])

type End = () => unknown

export class Broker extends TestCalls implements AsyncDisposable {
  /** For the `brokers` or `bootstrap.servers` of a client: host and port, IPv6 in brackets. */
  readonly address: string
  /** The metastore that has the broker's metadata. */
  readonly store: Metastore
  readonly #stop: () => Promise<void>
  #closing: Promise<void> | undefined

  private constructor(parts: TestParts, stop: () => Promise<void>) {
    super(parts)
    this.address = addressText(parts.broker.advertised)
    this.store = parts.broker.store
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
    /** Functions that end what start() has begun. stop() calls the last one first. */
    const ends: End[] = []
    const stop = (): Promise<void> => endAll(ends.splice(0).reverse())
    try {
      const isOwn = !(metastore instanceof Metastore)
      const store = isOwn ? await openStore(metastore ?? (await inMemory(ends))) : metastore
      if (isOwn) ends.push(() => store.close())
      const page = options.http && (await serveStatusPage(store, options.http))
      ends.push(() => page?.close())
      const admin = options.admin && (await serveAdmin(store, options.admin))
      ends.push(() => admin?.close())
      const { nodeId, clusterId } = await store.status()
      const topics = await TopicRegistry.open(store, checked.topicDefaults)
      const time = new MovableClock()
      const { now } = time
      const isBucketOnDisk = hasBucketOnDisk(store)
      const logs = new Logs(store, { ...checked, nodeId, now, isBucketOnDisk })
      const { groupInitialDelayMs: initialDelayMs, groupSessionMs: sessionMs, logger } = checked
      const groups = new GroupCoordinator(store, { nodeId, initialDelayMs, sessionMs, logger, now })
      const advertised = { host: '', port: 0 }
      const broker: BrokerContext = {
        ...{ store, nodeId, clusterId, advertised, options: checked, logger },
        ...{ topics, producerIds: new ProducerIds(store), logs, groups },
        refusals: new RefusalLog(logger),
      }
      const { closeTimeoutMs } = checked
      const upkeep = new Upkeep(broker, () => clock.wallMs(), now)
      const calls = new CallRunner()
      const faults = new Faults(broker, calls)
      let listener: Listener | undefined
      let deadline: number | undefined
      /** These steps share one timeout, which begins with the first. */
      const inTime = (work: Promise<void>): Promise<void> => {
        deadline ??= clock.monotonicMs() + closeTimeoutMs
        return waitUntil(deadline, work)
      }
      // The flush follows the last answer, so that it has all that was acknowledged.
      if (metastore !== undefined) {
        ends.push(() => listener && flushAtEnd(store, closeTimeoutMs, logger))
      }
      ends.push(() => inTime(upkeep.close()))
      ends.push(() => listener?.close())
      // Answers to what was committed leave before their connections end.
      ends.push(() => inTime(logs.close()))
      ends.push(() => inTime(groups.close()))
      ends.push(() => inTime(calls.close()))
      ends.push(() => faults.close())
      ends.push(() => listener?.stop())
      // No client finds a topic without its first records.
      await calls.run(() => createMissingTopics(broker, checked.topics ?? []))
      listener = await listen(broker, faults)
      const { listen: own, advertise } = checked
      advertised.host = advertise?.host ?? (EVERYWHERE.has(own.host) ? hostname() : own.host)
      advertised.port = advertise?.port ?? listener.port
      return new Broker({ broker, calls, faults, time, upkeep }, stop)
    } catch (error) {
      // The reason why it did not start matters more than a failure to end.
      await stop().catch(() => {})
      throw error
    }
  }

  /**
   * Commits and answers what producers have sent, brings all that was acknowledged to the bucket,
   * and ends everything that start() began. If the bucket does not take it in time, that is logged.
   */
  close(): Promise<void> {
    this.#closing ??= this.#stop()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** Runs all steps in turn. Rejects with the first failure, after all of them. */
async function endAll(ends: readonly End[]): Promise<void> {
  const failures: unknown[] = []
  for (const end of ends) {
    try {
      await end()
    } catch (error) {
      failures.push(error)
    }
  }
  if (failures.length > 0) throw failures[0]
}

/** Each shard uploads objects of its own, so new data has one unless the options ask for more. */
function openStore(options: MetastoreOptions): Promise<Metastore> {
  const withDefault = { ...options, [SHARDS_IF_NEW]: 1 }
  return Metastore.open(withDefault)
}

/** The options of a metastore that nobody needs after close(). Adds its removal to `ends`. */
async function inMemory(ends: End[]): Promise<MetastoreOptions> {
  const dataDir = await mkdtemp(join(tmpdir(), 'broker-'))
  const bucket = randomUUID()
  ends.push(() => rm(dataDir, { recursive: true, force: true }))
  ends.push(() => dropMemoryObjectStore(bucket))
  return {
    dataDir,
    objectStore: `memory:${bucket}`,
    durability: 'os',
    // Nobody restores from this bucket, so deleted records leave the memory within seconds.
    tailIntervalMs: null,
    flushIntervalMs: 1000,
    garbageIntervalMs: 1000,
    garbageDelayMs: 1000,
  }
}

function listen(broker: BrokerContext, faults: Faults): Promise<Listener> {
  const { listen: own, connectionsMax, requestBytesMax, pendingBytesMax } = broker.options
  return Listener.open({
    ...{ ...own, connectionsMax, frameBytesMax: requestBytesMax },
    requestMemory: new MemoryBudget(pendingBytesMax),
    answerMemory: new MemoryBudget(pendingBytesMax),
    serve: (frame, connection) =>
      serveRequest(broker, frame, connection, faults.interceptorOf(connection)),
    onError: (error, client) => broker.refusals.addClosed(error, client?.remoteAddress),
  })
}
