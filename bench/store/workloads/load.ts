/** Loading rows into empty stores, in batches of 1000, no fsync. */

import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { getU32be } from '../../../src/codec/keys.ts'
import { Answers } from '../../harness/answers.ts'
import { type Calls, callInFlight } from '../../harness/in-flight.ts'
import { type Case, WAYMARK } from '../../harness/measure.ts'
import { Random } from '../../harness/random.ts'
import type { Target } from '../../harness/targets.ts'
import type { BenchContext } from '../context.ts'
import type { KeyValueStore } from '../peers/key-value-store.ts'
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

type Loadable = Pick<KeyValueStore, 'putBatch' | 'gets' | 'close'>

interface Loader {
  store: string
  variant: string
  inFlight: number
  open: (directory: string) => Promise<Loadable>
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
  let store: Loadable
  const load = (from: number, to: number): Promise<Calls> => {
    const put = (i: number): Promise<void> => batches.give(from + i, batch => store.putBatch(batch))
    return callInFlight(to - from, inFlight, put)
  }
  return {
    ...{ workload: 'load', store: name, variant, unit: 'rows', operationBytes: ROW_BYTES },
    prepare: async () => {
      await mkdir(directory)
      store = await open(directory)
      await load(0, warmUp)
    },
    run: async () => {
      const { elapsedMs } = await load(warmUp, batches.count)
      const operations = (batches.count - warmUp) * BATCH_ROWS
      return { operations, elapsedMs, answers: await sample(store, rows) }
    },
    finish: async () => {
      await store.close()
      await rm(directory, { recursive: true })
    },
  }
}

async function sample(store: Loadable, rows: Rows): Promise<Answers> {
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
