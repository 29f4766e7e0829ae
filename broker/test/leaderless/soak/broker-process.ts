/** One broker of the example. cluster.ts runs a bundle of this file beside the installed package. */
import { once } from 'node:events'
import { getHeapSpaceStatistics } from 'node:v8'
import { Metastore, type MetastoreOptions, serveStatusPage } from 'waymark'
import { LeaderlessLog } from 'waymark/leaderless'
import { createBroker } from '../../../../examples/leaderless/broker.ts'
import type { Address } from '../../../../examples/leaderless/messages.ts'
import { Topics } from '../../../../examples/leaderless/topics.ts'
import { BATCH_BYTES, EXTRA_TOPICS, ORDERS, PARTITIONS, STEP_MS, TOPICS } from './plan.ts'

/** The parent stands for a control plane, and sends this after each change. */
export interface Control {
  readonly live: Address[]
  readonly maintains: boolean
}

/** The broker sends this when it listens, and then each second. */
export interface Report {
  readonly packageUrl: string
  /**
   * Resident memory without V8's young generation, which is bounded but would look like a leak:
   * V8 shrinks it in an outage, and then grows it by 130 MB over minutes on Node 24.
   */
  readonly residentBytes: number
  readonly cpuSeconds: number
}

export interface Setup {
  readonly options: MetastoreOptions
  readonly address: Address
  readonly statusPort: number
  readonly control: Control
}

const setup: Setup = JSON.parse(process.argv[2])
let { control } = setup
process.on('message', (message: Control) => {
  control = message
})
process.on('disconnect', () => process.exit(1))

const print = ({ err, ...details }: { err?: Error }, message: string): void =>
  console.error(message, JSON.stringify({ cause: err?.message, ...details }))
const logger = { debug() {}, info() {}, warn: print, error: print }
const store = await Metastore.open({ ...setup.options, logger })
await serveStatusPage(store, { port: setup.statusPort })
const log = new LeaderlessLog(store, { batchBytesMax: BATCH_BYTES })
const topics = new Topics(store, PARTITIONS)
/** The last digit of a client's id chooses its broker, so that each broker gets its share. */
const assign = (ids: number[], client: string): number =>
  ids[(Number(client.at(-1)) || 0) % ids.length]
const server = createBroker(store, log, topics, () => control.live, assign)
await once(server.listen(setup.address.port, setup.address.host), 'listening')
sendReport()
setInterval(sendReport, 1000)
// Logs the heap and the buffers, so that a failed trend shows which of them has grown.
setInterval(() => console.error('memory', JSON.stringify(process.memoryUsage())), STEP_MS / 6)

const maintained = Object.entries({ ...TOPICS, ...EXTRA_TOPICS, [ORDERS]: { limits: {} } }).map(
  ([name, { limits }]) => ({ topicId: topics.idOf(name), ...limits }),
)
// As the guide advises, a round does not wait for the previous one.
if (!store.isStateless) setInterval(maintain, STEP_MS / 3)

async function maintain(): Promise<void> {
  if (!control.maintains) return
  const begunAt = Date.now()
  const { errors, ...report } = await log.maintain(maintained)
  print({ ...report, err: errors[0] }, `a round took ${Date.now() - begunAt} ms`)
}

function sendReport(): void {
  const young = getHeapSpaceStatistics().find(space => space.space_name === 'new_space')
  const { user, system } = process.cpuUsage()
  process.send?.({
    packageUrl: import.meta.resolve('waymark/leaderless'),
    residentBytes: process.memoryUsage.rss() - (young?.physical_space_size ?? 0),
    cpuSeconds: (user + system) / 1e6,
  } satisfies Report)
}
