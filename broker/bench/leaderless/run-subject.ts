/** The measured process: a store with either broker. It answers each message with its counts. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { Metastore, type MetastoreOptions } from 'waymark'
import { Broker } from 'waymark/broker'
import { LeaderlessLog } from 'waymark/leaderless'
import { createBroker } from '../../../examples/leaderless/broker.ts'
import { Topics } from '../../../examples/leaderless/topics.ts'

export interface Settings {
  readonly isLeaderless: boolean
  readonly options: MetastoreOptions
  readonly partitions: number
  readonly cacheBytes: number
}

/** Since the start. The requests include those of the store for its own data. */
export interface Spent {
  readonly cpuUs: number
  readonly puts: number
  readonly gets: number
}

const { isLeaderless, options, partitions, cacheBytes }: Settings = JSON.parse(process.argv[2])
const uploads = { uploadIntervalMs: 250, objectBytesMax: 8 * 1024 * 1024 }
const store = await Metastore.open(options)

async function startLeaderless(): Promise<string> {
  const log = new LeaderlessLog(store, { ...uploads, cacheBytesMax: cacheBytes })
  const server = createBroker(store, log, new Topics(store, partitions), () => [])
  await once(server.on('clientError', console.error).listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function startOwn(): Promise<string> {
  const broker = await Broker.start({
    ...{ metastore: store, ...uploads, upkeep: { levelling: false } },
    ...{ cacheBytesMax: cacheBytes / 2, readCacheBytesMax: cacheBytes / 2 },
  })
  return broker.address
}

async function spent(): Promise<Spent> {
  const metrics = await store.metrics()
  const [puts, gets] = ['put', 'get'].map(request => {
    const line = `^waymark_bucket_request_duration_seconds_count{.*"${request}".*} (\\d+)`
    return Number(new RegExp(line, 'm').exec(metrics)?.[1])
  })
  const { user, system } = process.cpuUsage()
  return { cpuUs: user + system, puts, gets }
}

process.on('message', async () => process.send?.(await spent()))
process.on('disconnect', () => process.exit())
process.send?.(await (isLeaderless ? startLeaderless() : startOwn()))
