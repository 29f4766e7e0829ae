/**
 * Tunes V8 for threads that live a few seconds. By default a third of a test's CPU time goes to the
 * optimizing compiler, which compiles the same functions in each thread, often just before its end.
 * Hot code is still optimized, but later, and with less inlining.
 */
const FLAGS = [
  '--interrupt-budget=300000',
  '--max-inlined-bytecode-size-cumulative=150',
  // Benchmarks and tests of memory set this flag. V8 refuses all code caches after a change of a flag.
  '--expose-gc',
]

module.exports = function tuneV8(): void {
  // Later versions have other tiers, and other flags for them.
  if (!process.version.startsWith('v20.')) return
  require('node:v8').setFlagsFromString(FLAGS.join(' '))
  // Tells code-cache.cts, also in the threads that start from now on.
  require('node:worker_threads').setEnvironmentData('waymark-test-flags', 'tuned')
}
