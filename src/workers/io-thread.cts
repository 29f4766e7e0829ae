/**
 * The module that piscina loads into a thread of the I/O pool. It works around two faults of Node:
 *  - Piscina loads it with require(). If a thread is ended while Node requires an ES module, the
 *    whole process can crash (Node 20.20: FATAL ERROR in InstantiateSync). So this is CommonJS, and
 *    loads the I/O worker with import(), which is safe.
 *  - If a thread is ended while it opens or closes a file, the descriptor stays open. So the pool
 *    first tells its threads to stop (main/threads/thread-pool.ts), and each one does so while no
 *    file operation is under way.
 */
const stopWords: Int32Array = require('node:worker_threads').getEnvironmentData('waymark.stopWords')

/** Calls have priority over flushes and compactions when processors are few. */
const NICER_BY = 5

function stop(): void {
  // These are called FSReqPromise, FSReqCallback and CloseReq.
  if (process.getActiveResourcesInfo().some(name => /^(FS|Close)Req/.test(name))) {
    setImmediate(stop)
    return
  }
  Atomics.store(stopWords, 1, 1)
  // Never returns: the pool ends this thread.
  Atomics.wait(stopWords, 0, 1)
}

const told = Atomics.waitAsync(stopWords, 0, 0)
if (told.async) void told.value.then(stop)
else stop()

module.exports = import('../shared/system/threads.ts').then(async system => {
  system.lowerThreadPriority(NICER_BY)
  return (await import('./io-worker.ts')).default
})
