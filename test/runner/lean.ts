/**
 * Runs a test file with less CPU time, by two changes to its own process. The processes that it
 * starts get neither, and no option or variable of Node shows them.
 *
 *  - The async hook of node:test, which follows every promise, is disabled once the file has declared
 *    its tests. Users have no such hook. Without it an uncaught error still fails the file, but only
 *    `node .build/<file>.js` names the test that caused it.
 *  - V8 optimizes functions later, and without inlining. Its optimizing compiler otherwise takes up
 *    to a third of a file's time, for code that ends seconds later.
 *
 * This process, its threads and its children also load the bundles as bytecode (code-cache.cts).
 */
import type { AsyncHook } from 'node:async_hooks'
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { setFlagsFromString } from 'node:v8'

/** A test may also give them to a program that it starts. Other versions of V8 lack them. */
export const V8_FLAGS: readonly string[] = process.version.startsWith('v20.')
  ? ['--no-turbo-inlining', '--interrupt-budget=400000']
  : []
/** After an uncaught error, the tests have this time to finish and to end their processes. */
const CLEAN_UP_MS = 180_000

/** A test may fake the timers. */
const realSetTimeout = setTimeout
const require = createRequire(import.meta.url)

/** @param compiled the path of the compiled test file */
export async function runLean(compiled: string): Promise<void> {
  const hooks = loadNodeTest()
  for (const flag of V8_FLAGS) setFlagsFromString(flag)
  process.env.TEST_CODE_CACHE = require.resolve('./code-cache.cjs')
  process.argv[1] = compiled
  await import(pathToFileURL(compiled).href)
  if (hooks.length === 0) return
  for (const hook of hooks) hook.disable()
  process.on('uncaughtExceptionMonitor', onUncaught)
  process.on('unhandledRejection', onUncaught)
}

/** node:test prints only the error's message, and cannot end the test, which may now hang. */
function onUncaught(error: unknown): void {
  console.error(error)
  realSetTimeout(() => process.exit(1), CLEAN_UP_MS).unref()
}

/** Only node:test keeps the wrapper of createHook(). @returns a list that gets its hooks */
function loadNodeTest(): AsyncHook[] {
  const asyncHooks: { createHook: typeof import('node:async_hooks').createHook } =
    require('node:async_hooks')
  const { createHook } = asyncHooks
  const hooks: AsyncHook[] = []
  asyncHooks.createHook = callbacks => {
    const hook = createHook(callbacks)
    hooks.push(hook)
    return hook
  }
  require('node:test')
  asyncHooks.createHook = createHook
  return hooks
}
