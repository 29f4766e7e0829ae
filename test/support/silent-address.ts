/** A name whose first address drops all packets, and whose second one is 127.0.0.1. */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { connect, Socket } from 'node:net'
import type { TestContext } from 'node:test'
import { Worker } from 'node:worker_threads'
import { ConnectTimer } from '../../src/shared/system/connect-timer.ts'

const [SILENT, WORKING] = ['127.0.0.2', '127.0.0.1']
/** Linux drops new connections while a listener's queue has more than its backlog. */
const NEVER_ACCEPTS = `
  const { parentPort, workerData } = require('node:worker_threads')
  require('node:net').createServer().listen({ ...workerData, backlog: 1 }, () => {
    parentPort.postMessage('listening')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  })`

/** The options of a test that calls expectOneWait(). */
export const NEEDS_SILENCE: { skip: string | false } = {
  skip: process.platform !== 'linux' && 'only Linux has 127.0.0.2',
}

let names = 0

/**
 * Checks that only the first of several connections tries the silent address.
 * @param port of the test's server @param use opens two or more connections, the first one alone
 */
export async function expectOneWait(
  context: TestContext,
  port: number,
  use: (host: string) => Promise<unknown>,
): Promise<void> {
  await silence(context, port)
  const addresses = [SILENT, WORKING].map(address => ({ address, family: 4 }))
  context.mock.method(dns, 'lookup', (_host: string, _options: object, done: () => void) =>
    process.nextTick(done, null, addresses),
  )
  const attempts = recordAttempts(context)
  const { dialOptions } = ConnectTimer.prototype
  // The first attempt ends soon, and no later one ends because the machine is busy.
  context.mock.method(ConnectTimer.prototype, 'dialOptions', function (this: ConnectTimer, inner?) {
    const autoSelectFamilyAttemptTimeout = attempts.length === 0 ? 10 : 600_000
    return { ...dialOptions.call(this, inner), autoSelectFamilyAttemptTimeout }
  } satisfies typeof dialOptions)
  await use(`silent-${++names}.test`)
  assert.deepEqual(attempts.slice(0, 3), [SILENT, WORKING, WORKING])
  assert.equal(attempts.lastIndexOf(SILENT), 0)
}

async function silence(context: TestContext, port: number): Promise<void> {
  const worker = new Worker(NEVER_ACCEPTS, { eval: true, workerData: { host: SILENT, port } })
  context.after(() => worker.terminate())
  await once(worker, 'message')
  for (let i = 0; i < 2; i++) {
    const queued = connect(port, SILENT).on('error', () => {})
    context.after(() => queued.destroy())
    await once(queued, 'connect')
  }
}

function recordAttempts(context: TestContext): string[] {
  const attempts: string[] = []
  const { connect } = Socket.prototype
  context.mock.method(Socket.prototype, 'connect', function (this: Socket, ...args: unknown[]) {
    this.on('connectionAttempt', address => {
      if (attempts.push(address) === 1 || address !== SILENT) return
      process.nextTick(() => this.destroy(new Error('the silent address is tried again')))
    })
    return Reflect.apply(connect, this, args)
  })
  return attempts
}
