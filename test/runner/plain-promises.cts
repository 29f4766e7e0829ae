/**
 * Keeps node:test from following each promise to its end, which takes a tenth of a test's CPU time.
 *
 * It follows them to know the current test after an await. Without that, an uncaught error fails
 * the file instead of one test, and a test that has awaited must call t.test() and t.after(), not
 * the global functions. The async hooks of all others work as ever.
 */
const { promiseHooks }: typeof import('node:v8') = require('node:v8')

/** In a stack: the harness of node:test enables its async hook. */
const HARNESS_ENABLES = /\.enable \(.*\n.*node:internal\/test_runner\/harness/

/** The harness tells only the message of an error that belongs to no test. */
function failFile(error: unknown): void {
  console.error(error)
  process.exitCode = 1
}

const { createHook } = promiseHooks
promiseHooks.createHook = callbacks => {
  if (!HARNESS_ENABLES.test(new Error().stack ?? '')) return createHook(callbacks)
  process.on('uncaughtExceptionMonitor', failFile).on('unhandledRejection', failFile)
  return () => {}
}
