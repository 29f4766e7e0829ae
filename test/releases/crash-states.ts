/** The files that a kill leaves at each step of some work, whose bucket runs on this thread. */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { MetastoreOptions } from '../../src/index.ts'
import { DirectoryObjectStore } from '../../src/shared/bucket/stores/directory-object-store.ts'
import { optionsIn, putFiles, readFiles, type StoredFiles } from './stores.ts'

const CHANGES = ['rename', 'link', 'rm', 'unlink', 'mkdir'] as const

/** The different states of a directory on the way through `work`; the last is that after it. */
export async function statesDuring(
  t: TestContext,
  directory: string,
  work: () => Promise<unknown>,
): Promise<StoredFiles[]> {
  const states = new Map<string, StoredFiles>()
  const save = (): void => {
    const files = readSteadily(directory)
    const lasting = Object.entries(files).filter(([name]) => !name.includes('/.'))
    states.set(createHash('sha1').update(JSON.stringify(lasting)).digest('hex'), files)
  }
  // One call at a time, so that no name changes while the files are saved.
  let last: Promise<unknown> = Promise.resolve()
  const mocks = CHANGES.map(name => {
    const original = fs.promises[name] as (...args: unknown[]) => Promise<unknown>
    return t.mock.method(fs.promises, name, (...args: unknown[]) => {
      const call = last.then(save).then(() => original(...args))
      last = call.catch(() => {})
      return call
    })
  })
  syncBuiltinESMExports()
  try {
    await work()
  } finally {
    for (const { mock } of mocks) mock.restore()
    syncBuiltinESMExports()
  }
  save()
  return [...states.values()]
}

/** Keeps the file LOCK: with another one, a dataDir counts as a copy. */
export async function putBack(
  directory: string,
  dataDir: string,
  state: StoredFiles,
): Promise<void> {
  fs.rmSync(join(directory, 'bucket'), { recursive: true })
  for (const name of fs.readdirSync(join(directory, dataDir))) {
    if (name !== 'LOCK') fs.rmSync(join(directory, dataDir, name), { recursive: true })
  }
  await putFiles(directory, state)
}

export function optionsHere(directory: string, dataDir: string): MetastoreOptions {
  const objectStore = new DirectoryObjectStore(join(directory, 'bucket'))
  return { ...optionsIn(directory, dataDir), objectStore }
}

/** Other threads may rename or remove a file of the cache or the log while it is read. */
function readSteadily(directory: string): StoredFiles {
  for (let attempts = 1; ; attempts++) {
    try {
      return readFiles(directory)
    } catch (error) {
      if (attempts === 10 || (error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}
