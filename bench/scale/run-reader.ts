/** The process that has one store open, and reads it in the rounds that reader.ts orders. */
import { on } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import type { SentRound } from '../harness/against.ts'
import { Answers } from '../harness/answers.ts'
import { counted, ownReads } from '../harness/counts.ts'
import { WAYMARK } from '../harness/measure.ts'
import { LMDB } from '../store/peers/peers.ts'
import { cpuRound } from './cpu-round.ts'
import { lmdbReads } from './lmdb-reads.ts'
import { QuerySource } from './queries.ts'
import type { CallNames, Order, ReaderSettings } from './reader.ts'
import { peerReads, type Reads, rowsOf, waymarkReads, widthOf } from './reads.ts'

const STATUS_FILE = '/proc/self/status'

const { store, folder, shape, options }: ReaderSettings = JSON.parse(process.argv[2])
const orders = on(process, 'message')
process.on('disconnect', () => process.exit())
const memoryBefore = memory()
const reads = await openReads()
const source = new QuerySource(shape, reads.shardOf)

function openReads(): Reads | Promise<Reads> {
  if (store === WAYMARK) return waymarkReads(folder, shape, options)
  return store === LMDB ? lmdbReads(folder, shape) : peerReads(store, folder)
}

/** In MB. A round tells how much it has grown since before the store was opened. Only Linux tells how much of the resident memory is mapped files. */
function memory(): Record<string, number> {
  const resident = { 'resident MB': process.memoryUsage.rss() / 1e6 }
  if (!existsSync(STATUS_FILE)) return resident
  const kib = Number(/^RssFile:\s+(\d+)/m.exec(readFileSync(STATUS_FILE, 'latin1'))?.[1])
  return { ...resident, 'of which mapped files': (kib * 1024) / 1e6 }
}

async function runRound({ task, call, pattern, count }: Order): Promise<SentRound> {
  const rows = rowsOf(task, shape)
  const queries = { ...source.next(pattern, count * widthOf(task), rows), count }
  const answers = new Answers()
  const round = await counted(
    () => cpuRound(count * rows, () => reads.calls[task][call](queries, answers)),
    async () => (rows > 1 ? {} : { ...(await reads.counts()), ...ownReads() }),
  )
  const grown = Object.entries(memory()).map(([name, mb]) => [name, mb - memoryBefore[name]])
  const details = { ...round.details, ...Object.fromEntries(grown) }
  return { ...round, details, checked: answers.checked, hash: answers.hash }
}

const names = Object.entries(reads.calls).map(([task, calls]) => [task, Object.keys(calls)])
process.send?.(Object.fromEntries(names) satisfies CallNames)
for await (const [order] of orders) process.send?.(await runRound(order))
