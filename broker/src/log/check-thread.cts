/** The module that piscina loads into a check thread. It is CommonJS, as io-thread.cts is. */
const worker = import('./check-worker.ts')
module.exports = {
  check: worker.then(({ check }) => check),
  work: worker.then(({ work }) => work),
}
