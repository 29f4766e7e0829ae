/**
 * Makes the processes and threads of the tests cheaper. The bundling scripts put a require() of this
 * file into .build, and it happens only while WAYMARK_TEST_PRELOAD names it. So benchmarks measure
 * the starts and the compiler that users have.
 */

/** With other flags V8 refuses the bytecode of Node's own modules, so a process first starts up. */
const TUNE_AFTER_MS = 1000

// Flags and hooks hold for the whole process.
if (require('node:worker_threads').isMainThread) {
  setTimeout(require('./v8-flags.cjs'), TUNE_AFTER_MS).unref()
  require('./plain-promises.cjs')
}
require('./code-cache.cjs')
