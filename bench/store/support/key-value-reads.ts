/** Cases of reads through the stores' own calls, one call at a time. */

import type { Answers } from '../../harness/answers.ts'
import type { Case, Round } from '../../harness/measure.ts'
import { getU32be } from '../../harness/measured-store.ts'
import { Random } from '../../harness/random.ts'
import type { Run } from '../../harness/suite.ts'
import { SHORT_CALLS_A_SAMPLE, timeLoop } from '../../harness/time-loop.ts'
import { sized } from '../context.ts'
import type { Call, Scan, Value } from '../peers/key-value-store.ts'
import type { LoadedStores } from './loaded-stores.ts'
import type { Rows } from './rows.ts'

const SEED = 2_463_534_242
/** Extents have 100 offsets: this asks for one in the middle. */
const OFFSETS_BEFORE = 50
const NOT_FOUND = 0xffff_ffff
const UNITS: Readonly<Record<string, string>> = { get: 'gets', miss: 'misses' }

interface Query {
  key: Buffer
  /** What the answer is to be. */
  row: number
}

export class KeyValueReads {
  readonly #context: Run
  readonly #rows: Rows
  readonly #stores: Pick<LoadedStores, 'entries'>

  constructor(context: Run, rows: Rows, stores: Pick<LoadedStores, 'entries'>) {
    this.#context = context
    this.#rows = rows
    this.#stores = stores
  }

  seeks(workload: string): Case[] {
    const queries = this.#queries(row => ({ key: this.#rows.keyBefore(row, OFFSETS_BEFORE), row }))
    return this.#stores
      .entries()
      .flatMap(({ name, store }) =>
        store.seeks().map(seek => this.#readCase(workload, name, seek, seek.variant, queries)),
      )
  }

  gets(state: string): Case[] {
    return this.#gets(
      'get',
      state,
      this.#queries(row => ({ key: this.#rows.key(row), row })),
    )
  }

  misses(state: string): Case[] {
    const absent = (row: number): Query => ({
      ...{ key: this.#rows.keyBefore(row, OFFSETS_BEFORE), row: NOT_FOUND },
    })
    return this.#gets('miss', state, this.#queries(absent))
  }

  #gets(workload: string, state: string, queries: readonly Query[]): Case[] {
    return this.#stores
      .entries()
      .flatMap(({ name, store }) =>
        store
          .gets()
          .map(get => this.#readCase(workload, name, get, `${get.variant}, ${state}`, queries)),
      )
  }

  scans(state: string, workload: string, limit: number): Case[] {
    const last = limit - 1
    const queries = this.#queries(
      row => ({ key: this.#rows.key(row), row: row + last }),
      this.#rows.count - last,
    )
    return this.#stores
      .entries()
      .flatMap(({ name, store }) =>
        store.scans().map(scan => this.#scanCase(workload, name, scan, state, limit, queries)),
      )
  }

  #scanCase(
    workload: string,
    store: string,
    scan: Scan,
    state: string,
    limit: number,
    queries: readonly Query[],
  ): Case {
    const lastOf = ({ rows, last }: { rows: number; last: Value }): Value =>
      rows === limit ? last : undefined
    const { variant } = scan
    const call: Call<[key: Buffer], Value> =
      'now' in scan
        ? { variant, now: key => lastOf(scan.now(key, limit)) }
        : { variant, later: async key => lastOf(await scan.later(key, limit)) }
    return this.#readCase(workload, store, call, `${variant}, ${state}`, queries, limit)
  }

  #readCase(
    workload: string,
    store: string,
    call: Call<[key: Buffer], Value>,
    variant: string,
    queries: readonly Query[],
    rowsACall = 1,
  ): Case {
    const calls = Math.ceil(queries.length / ('now' in call ? 1 : 4) / Math.sqrt(rowsACall))
    const loop = {
      calls,
      callsASample: SHORT_CALLS_A_SAMPLE,
      check: (value: Value, i: number, answers: Answers) =>
        answers.expect(numberIn(value), queries[i].row),
    }
    const run = (): Promise<Round> =>
      'now' in call
        ? timeLoop({ ...loop, now: i => call.now(queries[i].key) })
        : timeLoop({ ...loop, later: i => call.later(queries[i].key) })
    return {
      workload,
      store,
      variant,
      unit: UNITS[workload] ?? (rowsACall > 1 ? 'scans' : 'lookups'),
      run,
    }
  }

  /** Of random rows below `rows`; the same ones every time. */
  #queries(queryOf: (row: number) => Query, rows: number = this.#rows.count): Query[] {
    const random = new Random(SEED)
    const count = sized(this.#context, 100_000, 400)
    return Array.from({ length: count }, () => queryOf(random.below(rows)))
  }
}

/** The number of the row whose value this is. */
function numberIn(value: Value | null): number {
  return value === undefined || value === null ? NOT_FOUND : getU32be(value, 0)
}
