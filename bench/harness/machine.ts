/** The machine and the release of a run. */
import { readFileSync } from 'node:fs'
import { availableParallelism, cpus, totalmem } from 'node:os'

export interface Machine {
  date: string
  version: string
  machine: string
  cores: number
  memoryGib: number
  node: string
  platform: string
}

export function machine(): Machine {
  // This module is compiled into a folder below the package's root.
  const manifest = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')
  return {
    date: new Date().toISOString(),
    version: JSON.parse(manifest).version,
    machine: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryGib: Math.round(totalmem() / 1024 ** 3),
    node: process.version,
    platform: `${process.platform} ${process.arch}`,
  }
}
