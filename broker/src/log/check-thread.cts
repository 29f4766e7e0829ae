/** The module that piscina loads into a check thread. It is CommonJS, as io-thread.cts is. */
module.exports = { check: import('./check-worker.ts').then(worker => worker.check) }
