/**
 * What each test file costs, so that a run can begin with the dearest. Every run adds its figures
 * to the record of this checkout. The committed record serves for files that have not run here.
 * A record has one line for each file: CPU seconds, wall seconds, and its source.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Cost {
  /** With the processes that the file has started. 0 on a system that does not tell. */
  readonly cpuSeconds: number
  readonly wallSeconds: number
}

/** By the sources of test files. */
export type Costs = ReadonlyMap<string, Cost>

const COMMITTED = 'test/runner/costs.txt'
const LOCAL = '.test-costs.txt'
const LINE = /^ *(\d+\.\d) +(\d+\.\d) (\S+)$/gm

export function committedCosts(root: string): Costs {
  return read(join(root, COMMITTED))
}

export function recordedCosts(root: string): Costs {
  return new Map([...committedCosts(root), ...read(join(root, LOCAL))])
}

export function recordCosts(root: string, measured: Costs): void {
  const path = join(root, LOCAL)
  write(path, new Map([...read(path), ...measured]))
}

/**
 * Makes the committed record that of this checkout, for the files that still exist.
 * @param onlyMissing keeps the committed costs, which may be of a machine with another speed
 */
export function commitCosts(root: string, onlyMissing: boolean): void {
  const costs = [...recordedCosts(root), ...(onlyMissing ? committedCosts(root) : [])]
  const existing = costs.filter(([source]) => existsSync(join(root, source)))
  write(join(root, COMMITTED), new Map(existing))
}

function read(path: string): Costs {
  const lines = existsSync(path) ? [...readFileSync(path, 'utf8').matchAll(LINE)] : []
  return new Map(
    lines.map(([, cpu, wall, source]) => [source, { cpuSeconds: +cpu, wallSeconds: +wall }]),
  )
}

function write(path: string, costs: Costs): void {
  const column = (seconds: number): string => seconds.toFixed(1).padStart(6)
  const lines = [...costs]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([source, cost]) => `${column(cost.cpuSeconds)} ${column(cost.wallSeconds)} ${source}\n`)
  // Another run may read the record meanwhile.
  const temporary = `${path}.${process.pid}`
  writeFileSync(temporary, `   CPU   wall seconds of each test file\n${lines.join('')}`)
  renameSync(temporary, path)
}
