/** Flags, the folder of a run, and child processes, for all programs on large stores. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** For parseArgs(). */
export const COMMON_FLAGS = {
  stores: { type: 'string', default: join(tmpdir(), 'waymark-large-stores') },
  'write-only': { type: 'boolean', default: false },
  small: { type: 'boolean', default: false },
  json: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

export const COMMON_USAGE: string = `  --stores DIR       keeps the written stores for later runs; default: ${COMMON_FLAGS.stores.default}
  --write-only       writes the stores, and measures nothing
  --small            a tiny store: shows that the program works, measures nothing
  --json FILE        writes the figures`

/** @throws Error unless the flag is absent or a number above 0 */
export function numberOf(flag: string, text: string | undefined, byDefault: number): number {
  const value = Number(text ?? byDefault)
  if (Number.isFinite(value) && value > 0) return value
  throw new Error(`--${flag} must be a number above 0, not ${JSON.stringify(text)}`)
}

/** Three digits are enough for a figure. */
export function shown(value: number): string {
  return String(value >= 100 ? Math.round(value) : Number(value.toPrecision(3)))
}

/** Runs a program with a folder that goes at its end. An error ends the process with code 1. */
export async function inFolder(
  stores: string,
  program: (folder: string) => Promise<void>,
): Promise<void> {
  mkdirSync(stores, { recursive: true })
  // Beside the stores, because hard links do not cross file systems.
  const folder = mkdtempSync(join(stores, 'run-'))
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  await program(folder)
}

const children = new Set<ChildProcess>()

/** The child ends with this process, at the latest. */
export function adopt(child: ChildProcess): ChildProcess {
  children.add(child)
  return child.on('exit', () => children.delete(child))
}

/** Ends an adopted child as a crash does. */
export async function kill(child: ChildProcess): Promise<void> {
  if (!children.has(child)) return
  const exited = once(child, 'exit')
  child.kill('SIGKILL')
  await exited
}
