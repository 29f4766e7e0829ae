/** Runs a program that embeds a store, in a process of its own that may open few files. */
import { execFile } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const INDEX = import.meta.resolve('../../../src/index.js')

/** What every program has. `hoard()` takes all free descriptors; its result gives them back. */
const PRELUDE = `
  import assert from 'node:assert/strict'
  import fs from 'node:fs'
  import { setTimeout as sleep } from 'node:timers/promises'
  import { Metastore } from '${INDEX}'
  const tp = { topicId: crypto.randomUUID(), partition: 0 }
  const place = { dataDir: 'data', objectStore: 'file:bucket', shards: 1, workers: 1 }
  const open = more => Metastore.open({ ...place, durability: 'os', ...more })
  async function until(isSo) {
    while (!(await isSo())) await sleep(5)
  }
  function hoard() {
    const held = []
    const take = () => {
      try {
        for (;;) held.push(fs.openSync('/dev/null'))
      } catch {}
    }
    take()
    const timer = setInterval(take, 1)
    return () => {
      clearInterval(timer)
      for (const file of held) fs.closeSync(file)
    }
  }
`

export interface HostOptions {
  readonly nodeArgs?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Beside the program, by name. */
  readonly files?: Readonly<Record<string, string>>
  /** The default is low, so that `hoard()` is quick. */
  readonly descriptorsMax?: number
}

/** @returns what it has printed. @throws when it fails, or does not end by itself */
export async function runHost(program: string, options: HostOptions = {}): Promise<string> {
  const { nodeArgs = [], env, files, descriptorsMax = 256 } = options
  const cwd = await temporaryDirectory()
  try {
    for (const [name, text] of Object.entries({ ...files, 'host.mjs': PRELUDE + program })) {
      await writeFile(join(cwd, name), text)
    }
    const node = [process.execPath, ...nodeArgs, 'host.mjs']
    const { stdout } = await promisify(execFile)(
      'sh',
      ['-c', `ulimit -n ${descriptorsMax} && exec "$@"`, 'sh', ...node],
      { cwd, env: { ...process.env, ...env }, timeout: 60_000, killSignal: 'SIGKILL' },
    )
    return stdout.trim()
  } finally {
    await rm(cwd, { recursive: true, force: true })
  }
}
