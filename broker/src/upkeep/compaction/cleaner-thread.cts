/** The module that piscina loads for the cleaner. src/workers/io-thread.cts tells why CommonJS. */
module.exports = { obey: import('./cleaner-worker.ts').then(worker => worker.obey) }
