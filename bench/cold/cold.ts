/**
 * `npm run dev -- bench:cold`: what a store far larger than its caches costs
 * (docs/run/benchmarks.md).
 */
import { fork } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Build } from './build.ts'
import { CASES, type CaseName, judge, TARGETS } from './cases.ts'
import { LargeStore } from './large-store.ts'
import { adopt, COMMON_FLAGS, COMMON_USAGE, inFolder, kill, numberOf, shown } from './program.ts'
import type { Figures, SceneSettings } from './scene.ts'
import { BILLION, shapeOf } from './shapes.ts'
import { slateDbLookups } from './slatedb.ts'

const RUN_CASE = fileURLToPath(new URL('./run-case.js', import.meta.url))
const SLATEDB = 'slatedb'
const NAMES = [...Object.keys(CASES), SLATEDB]
const THIS_BUILD = 'this'
/** A tiny store's share would not hold a single block. */
const SMALL_CACHE_SHARE = 0.0003

const USAGE = `bench:cold [options]
  --only NAMES       of ${NAMES.join(', ')}; default: all but ${SLATEDB}
  --extents N        of the store; a second one has a tenth. Default: 25600000
  --partitions N     default: 256
  --one-size         leaves out the tenth, unless a case compares with it
  --cache-share X    of the default caches; default: a store's share of a billion extents
  --builds PATHS     checkouts after \`npm run build\`, or ${THIS_BUILD}; default: ${THIS_BUILD}
  --written-by PATH  the build whose tables all builds read; default: each reads its own
  --limit SECONDS    after which a case counts as missed; default: 900
${COMMON_USAGE}`

export interface Result {
  readonly build: string
  readonly name: string
  readonly extents: number
  /** Absent: `missing` says why. */
  readonly figures?: Figures
  readonly missing?: string
}

const { values: flags } = parseArgs({
  options: {
    ...COMMON_FLAGS,
    only: { type: 'string', default: Object.keys(CASES).join() },
    extents: { type: 'string' },
    partitions: { type: 'string' },
    'one-size': { type: 'boolean', default: false },
    'cache-share': { type: 'string' },
    builds: { type: 'string', default: THIS_BUILD },
    'written-by': { type: 'string' },
    limit: { type: 'string' },
  },
})
const names = flags.only.split(',')
const builds = flags.builds.split(',')
const extents = numberOf('extents', flags.extents, flags.small ? 40_000 : 25_600_000)
const partitions = numberOf('partitions', flags.partitions, flags.small ? 20 : 256)
const limitSeconds = numberOf('limit', flags.limit, 900)
const unknown = names.find(name => !NAMES.includes(name))
if (unknown !== undefined) throw new Error(`--only takes ${NAMES.join(', ')}, not ${unknown}`)

if (flags.help) console.log(USAGE)
else await inFolder(flags.stores, flags['write-only'] ? writeStores : measure)

function buildOf(name: string): Build {
  return new Build(name === THIS_BUILD ? undefined : name)
}

function storeOf(build: string, size: number): Promise<LargeStore> {
  const shape = shapeOf(size, partitions, { isOfBroker: true })
  return LargeStore.below(flags.stores, shape, buildOf(flags['written-by'] ?? build))
}

async function writeStores(): Promise<void> {
  for (const build of builds) {
    for (const size of [extents / 10, extents]) console.log((await storeOf(build, size)).folder)
  }
}

async function measure(folder: string): Promise<void> {
  const results: Result[] = []
  for (const name of names) {
    const isGrowth = TARGETS.some(target => target.of === name && target.isGrowth)
    for (const size of flags['one-size'] && !isGrowth ? [extents] : [extents / 10, extents]) {
      for (const build of name === SLATEDB ? builds.slice(0, 1) : builds) {
        const outcome = await runCase(name, build, await storeOf(build, size), folder)
        const result = {
          build: name === SLATEDB ? SLATEDB : build,
          name,
          extents: size,
          ...outcome,
        }
        results.push(result)
        console.log(lineOf(result))
      }
    }
  }
  const targets = TARGETS.filter(target => names.includes(target.of)).map(target => {
    const figuresOf = (build: string, size: number): Figures | undefined =>
      results.find(one => one.name === target.of && one.build === build && one.extents === size)
        ?.figures
    const verdicts = builds.map(build => {
      return { build, ...judge(target, figuresOf(build, extents), figuresOf(build, extents / 10)) }
    })
    return { ...target, verdicts }
  })
  if (targets.length > 0)
    console.log(`\n${'case'.padEnd(46)}must  aim   ${builds.map(one => one.padEnd(26)).join('')}`)
  for (const { of, name, must, aim = '', verdicts } of targets) {
    const cells = verdicts.map(({ value, verdict }) =>
      `${value === null ? 'no answer' : shown(value)}: ${verdict}`.padEnd(26),
    )
    const bounds = `${must}`.padEnd(6) + `${aim}`.padEnd(6)
    console.log(`${of}: ${name}`.padEnd(46) + bounds + cells.join('').trimEnd())
  }
  if (flags.json !== undefined) await writeFile(flags.json, JSON.stringify({ results, targets }))
}

function lineOf({ name, build, extents, figures = {}, missing }: Result): string {
  const all = Object.entries(figures).map(([figure, value]) => `${figure} ${shown(value)}`)
  return `${name}, ${extents} extents, ${build}: ${missing ?? all.join(', ')}`
}

/** @throws Error when the case fails, as it does for a wrong answer */
async function runCase(
  name: string,
  build: string,
  large: LargeStore,
  parent: string,
): Promise<Pick<Result, 'figures' | 'missing'>> {
  const share = flags.small ? SMALL_CACHE_SHARE : large.extents / BILLION
  const settings: SceneSettings = {
    store: large.folder,
    folder: await mkdtemp(join(parent, 'case-')),
    checkout: buildOf(build).checkout,
    cacheShare: numberOf('cache-share', flags['cache-share'], share),
    isSmall: flags.small,
  }
  try {
    if (name === SLATEDB) return await slateDbLookups(large, settings, flags.stores)
    return await inProcess(name as CaseName, settings)
  } finally {
    await rm(settings.folder, { recursive: true })
  }
}

async function inProcess(
  name: CaseName,
  settings: SceneSettings,
): Promise<Pick<Result, 'figures' | 'missing'>> {
  const child = adopt(fork(RUN_CASE, [name, JSON.stringify(settings)]))
  try {
    return await new Promise((resolve, reject) => {
      const missing = `no answer within ${limitSeconds} s`
      setTimeout(() => resolve({ missing }), limitSeconds * 1000).unref()
      child.on('message', figures => resolve({ figures: figures as Figures }))
      child.on('exit', (code, signal) => reject(new Error(`${name} ended with ${code ?? signal}`)))
    })
  } finally {
    await kill(child)
  }
}
