/** The broker that is measured, in a process of its own: broker-process.ts starts it. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BrokerSettings, ProcessStatus } from './broker-process.ts'
import { Broker, DirectoryObjectStore } from './measured-broker.ts'
import { simulatedS3 } from './simulated-s3.ts'
import { StoppableObjectStore } from './stoppable-object-store.ts'

const settings = JSON.parse(process.argv[2]) as BrokerSettings
const { bucket, shards = 1, metastore, directory, farDirectory, ...options } = settings
const far = simulatedS3(
  farDirectory === undefined ? undefined : new DirectoryObjectStore(farDirectory),
)
const stoppable = new StoppableObjectStore(join(directory, 'bucket'))
if (bucket === 'stoppable') await stoppable.makeRoot()
const stores = {
  stoppable,
  memory: 'memory:bench',
  directory: `file:${join(directory, 'bucket')}`,
  far,
}
const broker = await Broker.start({
  ...(bucket === 'far' && { uploadIntervalMs: 250 }),

  ...options,
  ...(bucket !== 'default' && {
    metastore: {
      dataDir: join(directory, 'data'),
      objectStore: stores[bucket],
      shards,
      durability: bucket === 'memory' ? 'os' : 'fsync',
      ...metastore,
    },
  }),
})

function mainCpuMs(): number {
  return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6
}

function writtenBytes(): number | undefined {
  if (!existsSync('/proc/self/io')) return undefined
  return Number(/^wchar: (\d+)/m.exec(readFileSync('/proc/self/io', 'latin1'))?.[1])
}

process.on('message', async message => {
  if (message === 'metrics') return void process.send?.(await broker.metrics())
  if (message === 'stop') stoppable.isStopped = true
  const { user, system } = process.cpuUsage()
  const status: ProcessStatus = {
    cpuMs: (user + system) / 1000,
    mainCpuMs: process.platform === 'linux' ? mainCpuMs() : undefined,
    writtenBytes: writtenBytes(),
    residentBytes: process.memoryUsage.rss(),
    peakResidentBytes: process.resourceUsage().maxRSS * 1024,
  }
  process.send?.(status)
})
process.on('disconnect', () => void broker.close())
process.send?.(broker.address)
