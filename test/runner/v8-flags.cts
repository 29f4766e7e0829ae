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

// Later versions have other tiers, and other flags for them.
if (process.version.startsWith('v20.')) require('node:v8').setFlagsFromString(FLAGS.join(' '))
