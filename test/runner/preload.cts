/**
 * Makes the processes and threads of the tests cheaper. The bundling scripts put a require() of this
 * file into .build, and it happens only while WAYMARK_TEST_PRELOAD names it. So benchmarks measure
 * the starts and the compiler that users have.
 */
// These two hold for the whole process. The flags come first, since a code cache depends on them.
if (require('node:worker_threads').isMainThread) {
  require('./v8-flags.cjs')
  require('./plain-promises.cjs')
}
require('./code-cache.cjs')
