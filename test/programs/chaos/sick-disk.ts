/** The disk of the log of a node that runs as a process. A fault outlasts the process. */
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export const DISK_FAULTS = ['hung', 'slow', 'full'] as const
export type DiskFault = (typeof DISK_FAULTS)[number]

export class SickDisk {
  /** The process needs both. */
  readonly execArgv: string[] = ['--require', join(import.meta.dirname, 'disk-faults.cjs')]
  readonly env: Record<string, string>
  readonly #file: string

  /** @param file tells the process of the fault */
  constructor(file: string) {
    this.#file = file
    this.env = { CHAOS_DISK: file }
    this.set('well')
  }

  set(fault: DiskFault | 'well'): void {
    writeFileSync(`${this.#file}.new`, fault)
    renameSync(`${this.#file}.new`, this.#file)
  }
}
