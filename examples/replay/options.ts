/** The command line. */
import { randomInt } from 'node:crypto'
import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import type { S3Options } from '../../src/index.ts'
import { findTraceFolder } from './trace.ts'

export interface ReplayOptions {
  traceFolder: string
  inFlight: number
  /** The run makes its folder in this directory. */
  directory: string
  isKept: boolean
  /** Absent: the buckets are in the folder of the run. */
  store?: ReplayStore
  isQuiet: boolean
  /** Decides when the child process is killed. */
  seed: number
  /** Each rate of lookups is the best of at most so many rounds. */
  lookupRoundsMax: number
  workers?: number
  operationsMax?: number
}

export interface ReplayStore {
  /** 's3://bucket/prefix'. The objects stay there after the run. */
  url: string
  s3: S3Options
}

export const USAGE = `replay [options]
  --trace DIR       default: ../shared/data, or else examples/replay/data
  --in-flight N     concurrent operations, 1 to 1024; default 256
  --directory DIR   where the run makes its folder; default: the system's temporary directory
  --store URL       s3://bucket/prefix for the objects, which stay there; default: the folder.
                    Credentials and region come from the environment
  --endpoint URL    of an S3 service other than AWS, in path style
  --keep            keep the folder
  --workers N       shard worker threads; default: the metastore's
  --operations N    replay only the first N operations, and leave out the queries
  --lookup-rounds N the most rounds of 100 ms for each rate of lookups; default 20
  --seed N          decides the moment of the crash; default: random
  --quiet           no progress
  --help
`

/** The metastore would refuse more as OVERLOADED. */
const IN_FLIGHT_MAX = 1024
const SEED_MAX = 2 ** 32 - 1

/** Undefined when help is asked for. @throws Error naming an option that is wrong */
export function parseOptions(args: string[]): ReplayOptions | undefined {
  const { values } = parseArgs({
    args,
    options: {
      trace: { type: 'string' },
      'in-flight': { type: 'string', default: '256' },
      directory: { type: 'string', default: tmpdir() },
      store: { type: 'string' },
      endpoint: { type: 'string' },
      keep: { type: 'boolean', default: false },
      workers: { type: 'string' },
      operations: { type: 'string' },
      'lookup-rounds': { type: 'string', default: '20' },
      seed: { type: 'string', default: String(randomInt(SEED_MAX)) },
      quiet: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) return undefined
  const { workers, operations, store, endpoint } = values
  if (endpoint !== undefined && store === undefined) throw new Error('--endpoint needs a --store')
  return {
    traceFolder: values.trace ?? findTraceFolder(),
    inFlight: integer('in-flight', values['in-flight'], 1, IN_FLIGHT_MAX),
    directory: values.directory,
    isKept: values.keep,
    isQuiet: values.quiet,
    ...(store !== undefined && { store: { url: store, s3: s3Options(endpoint) } }),
    seed: integer('seed', values.seed, 0, SEED_MAX),
    lookupRoundsMax: integer('lookup-rounds', values['lookup-rounds'], 1),
    ...(workers !== undefined && { workers: integer('workers', workers, 1) }),
    ...(operations !== undefined && { operationsMax: integer('operations', operations, 1) }),
  }
}

function s3Options(endpoint: string | undefined): S3Options {
  return endpoint === undefined ? {} : { endpoint, forcePathStyle: true }
}

function integer(
  name: string,
  text: string,
  least: number,
  most: number = Number.MAX_SAFE_INTEGER,
): number {
  const value = Number(text)
  if (Number.isSafeInteger(value) && value >= least && value <= most) return value
  throw new Error(`--${name} must be an integer from ${least} to ${most}, not '${text}'`)
}
