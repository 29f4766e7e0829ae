/** Loading rows into empty stores, in batches of 1000, no fsync. Counts are for a batch. */

import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from '../../harness/answers.ts'
import { counted } from '../../harness/counts.ts'
import { longestStopMs, withStop } from '../../harness/event-loop.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { type Case, WAYMARK } from '../../harness/measure.ts'
import { getU32be } from '../../harness/measured-store.ts'
import { Random } from '../../harness/random.ts'
import type { Target } from '../../harness/targets.ts'
import type { BenchContext } from '../context.ts'
import type { Writable } from '../peers/key-value-store.ts'
import { ON_THREAD, openOnThread } from '../peers/on-thread.ts'
import { openWaymarkLevel } from '../peers/waymark-level-store.ts'
import { openWaymarkRecords } from '../peers/waymark-records-store.ts'
import { Batches } from '../support/batches.ts'
import { BATCH_ROWS } from '../support/records.ts'
import { ROW_BYTES, ROW_ORDERS, Rows } from '../support/rows.ts'

const SAMPLE_ROWS = 1000
/** Before the clock: a store's own threads have compiled their code and touched their memory. */
const WARM_UP_BATCHES = 50
/** Of a store that takes batches without being waited for: enough to keep its threads busy. */
const IN_FLIGHT = 8

const IN_KEY_ORDER: Target = { beside: '@nxtedition/rocksdb', must: 1.1, aim: 1.5 }

interface Loader {
  store: string
  variant: string
  inFlight: number
  open: (directory: string) => Promise<Writable>
}

export async function runLoad(context: BenchContext): Promise<void> {
  const rows = new Rows(Math.ceil(context.rows / BATCH_ROWS) * BATCH_ROWS)
  const awaited = 'batches one at a time'
  const loaders: Loader[] = [
    {
      ...{ store: WAYMARK, variant: `records().batch, ${IN_FLIGHT} in flight` },
      ...{ inFlight: IN_FLIGHT, open: openWaymarkRecords },
    },
    { store: WAYMARK, variant: `level: ${awaited}`, inFlight: 1, open: openWaymarkLevel },
    ...context.peers.map(({ name, open }) => ({
      ...{ store: name, variant: awaited, inFlight: 1, open },
    })),
    ...context.peers
      .filter(peer => peer.blocks(false))
      .map(({ name }) => ({
        ...{ store: name, variant: `${ON_THREAD}, ${IN_FLIGHT} in flight`, inFlight: IN_FLIGHT },
        open: (directory: string) => openOnThread({ name, directory, isDurable: false }),
      })),
  ]
  for (const order of ROW_ORDERS) {
    const batches = new Batches(rows, rows.order(order), BATCH_ROWS)
    const cases = loaders.map(loader => {
      const variant = `${loader.variant}, ${order} order`
      return loadCase(context, { ...loader, variant }, rows, batches)
    })
    if (order === 'partition') cases[0].targets = [IN_KEY_ORDER]
    await context.measure(...cases)
  }
}

function loadCase(context: BenchContext, loader: Loader, rows: Rows, batches: Batches): Case {
  const { store: name, variant, inFlight, open } = loader
  const directory = join(context.directory, 'store')
  const warmUp = Math.min(WARM_UP_BATCHES, batches.count >> 1)
  let store: Writable
  const put = (i: number): Promise<void> => batches.give(i, batch => store.putBatch(batch))
  return {
    ...{ workload: 'load', store: name, variant, unit: 'rows', operationBytes: ROW_BYTES },
    prepare: async () => {
      await mkdir(directory)
      store = await open(directory)
      await callInFlight(warmUp, inFlight, put)
    },
    run: async () => {
      const count = batches.count - warmUp
      const { elapsedMs, details = {} } = await counted(() =>
        callInFlight(count, inFlight, i => put(warmUp + i)),
      )
      const answers = await sample(store, rows)
      const round = { operations: count * BATCH_ROWS, elapsedMs, details, answers }
      return context.hasPeers ? withStop(round, await longestStopMs(warmUp, inFlight, put)) : round
    },
    finish: async () => {
      await store.close()
      await rm(directory, { recursive: true })
    },
  }
}

async function sample(store: Writable, rows: Rows): Promise<Answers> {
  const random = new Random(123_456_789)
  const answers = new Answers()
  const [get] = store.gets()
  for (let i = 0; i < SAMPLE_ROWS; i++) {
    const row = random.below(rows.count)
    const key = rows.key(row)
    const value = 'now' in get ? get.now(key) : await get.later(key)
    answers.expect(value === undefined ? -1 : getU32be(value, 0), row)
  }
  return answers
}
