/** The flags of all suites on large stores. */
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { path, toggle } from '../harness/flags.ts'

export const LARGE_STORE_FLAGS = {
  stores: path('keeps the written stores for later runs', join(tmpdir(), 'waymark-large-stores')),
  writeOnly: toggle('writes the stores, and measures nothing'),
}
