/**
 * The line with which .build lets the tests' runner load a module before the bundles, in every
 * process and thread (test/runner/preload.cts). The packages in dist have no such line.
 */
import { resolve, sep } from 'node:path'

const VARIABLE = 'process.env.WAYMARK_TEST_PRELOAD'

/** @param requiring the code of a require function */
export function preloadLine(target, requiring) {
  const isForTests = resolve(target).startsWith(resolve(import.meta.dirname, '../.build') + sep)
  return isForTests ? `if (${VARIABLE}) ${requiring}(${VARIABLE});\n` : ''
}
