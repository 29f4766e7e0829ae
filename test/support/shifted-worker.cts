/**
 * A normal shard worker whose wall clock is ahead by the hours that worker-clocks.ts sets. It is
 * CommonJS, so that the thread starts without Node's loader of ES modules.
 */
const { script, hoursAhead, hourMs }: { script: string; hoursAhead: Int32Array; hourMs: number } =
  require('node:worker_threads').workerData
const realNow = Date.now
// An import of the product's clock would load the whole store's bundle into each worker.
Date.now = () => realNow() + Atomics.load(hoursAhead, 0) * hourMs

require(script)
