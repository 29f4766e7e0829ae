/** The kinds of broker. A new row of ALL_BROKERS is a new value of the matrix. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createBroker } from '../../../examples/leaderless/broker.ts'
import { Topics } from '../../../examples/leaderless/topics.ts'
import type { Metastore, MetastoreOptions } from '../../../src/index.ts'
import { Broker, type BrokerOptions } from '../../src/index.ts'
import { LeaderlessLog } from '../../src/leaderless.ts'
import { LEADERLESS } from '../../src/topics/configs.ts'

export const PARTITIONS = 12
export const IS_FULL: boolean = Boolean(process.env.WAYMARK_ALL_SEEDS)

export interface Address {
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

export interface RunningBroker {
  metrics(): Promise<string>
  close(): Promise<void>
}

export interface BrokerKind {
  readonly storeOptions: Partial<MetastoreOptions>
  /** It has the newest versions of requests, which @platformatic/kafka needs. */
  readonly hasNewRequests: boolean
  /** The producers of a group take turns with these. */
  readonly topics: readonly string[]
  /** Starts one node's broker, with the topics. */
  start(store: Metastore, address: Address, all: Address[]): Promise<RunningBroker>
}

/** The topics of Waymark's own broker, with their configs. */
export const TOPICS = {
  led: { live: {} },
  leaderless: { leaderless: { [LEADERLESS]: 'true' } },
  both: { live: {}, leaderless: { [LEADERLESS]: 'true' } },
} as const

const USUAL = { own: ownBroker(TOPICS.led), example: exampleBroker(inTurns()) }
export const ALL_BROKERS: Readonly<Record<string, BrokerKind>> = {
  ...USUAL,
  leaderless: ownBroker(TOPICS.leaderless),
  'two-topic': ownBroker(TOPICS.both),
}
/** CI has time for only a few cases with leaderless topics, which are in leaderless.test.ts. */
export const BROKERS: typeof ALL_BROKERS = IS_FULL ? ALL_BROKERS : USUAL

export function ownBroker(
  configsOf: Readonly<Record<string, Record<string, string>>>,
  options: BrokerOptions = {},
): BrokerKind {
  const entries = Object.entries(configsOf)
  const topics = Object.fromEntries(
    entries.map(([name, configs]) => [name, { partitions: PARTITIONS, configs }]),
  )
  return {
    ...{ storeOptions: {}, hasNewRequests: true, topics: Object.keys(topics) },
    start: (metastore, { host, port }) =>
      Broker.start({ metastore, checkThreads: 0, listen: { host, port }, topics, ...options }),
  }
}

const { example: _, ...OWN_BROKERS } = BROKERS
/** The example gives a client one broker. Another author may spread its partitions over all. */
export const SPREADING_BROKERS: typeof BROKERS = {
  ...OWN_BROKERS,
  spreading: exampleBroker((brokerIds, _, partition) => brokerIds[partition % brokerIds.length]),
}

type Assign = NonNullable<Parameters<typeof createBroker>[4]>

/** Each node gets a third of the clients. The example's hash would spare the bad link. */
function inTurns(): Assign {
  const clients: string[] = []
  return (brokerIds, client) => {
    if (!clients.includes(client)) clients.push(client)
    return brokerIds[clients.indexOf(client) % brokerIds.length]
  }
}

function exampleBroker(assign: Assign): BrokerKind {
  return {
    storeOptions: { sharedObjects: true },
    hasNewRequests: false,
    topics: ['live'],
    async start(store, { host, port }, all) {
      const log = new LeaderlessLog(store)
      const server = createBroker(store, log, new Topics(store, PARTITIONS), () => all, assign)
      const sockets: Socket[] = []
      server.on('connection', socket => sockets.push(socket))
      await once(server.listen(port, host), 'listening')
      return {
        metrics: () => log.metrics(),
        async close() {
          server.close()
          for (const socket of sockets) socket.destroy()
          await log.close()
        },
      }
    },
  }
}
