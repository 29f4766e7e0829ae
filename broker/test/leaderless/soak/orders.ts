/** A topic with little traffic, which kafkajs writes and kcat reads. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Driver } from '../clients/driver.ts'
import type { Note } from '../rig/history.ts'
import { ORDERS } from './plan.ts'

const INTERVAL_MS = 200
const READ_OPTIONS = { timeout: 300_000, maxBuffer: 2 ** 28 }

interface Orders extends Disposable {
  /** Stops the producer, and finds each of its records once. @returns their number */
  verify(): Promise<number>
}

export async function sendOrders(
  driver: Driver,
  servers: string,
  warn: (line: string) => void,
): Promise<Orders> {
  const note: Note = ({ type, text }) => void (type === 'stderr' && warn(`kafkajs: ${text}`))
  const producer = await driver.producer({ servers, topic: ORDERS, note })
  const { sent } = producer.deliveries
  const timer = setInterval(
    () => producer.send(`order-${sent.length}`, sent.length % 3),
    INTERVAL_MS,
  )
  return {
    async verify() {
      clearInterval(timer)
      await producer.settle()
      const flags = ['-C', '-b', servers, '-t', ORDERS, '-e', '-q', '-f', '%p %o %T %s\n']
      const { stdout } = await promisify(execFile)('kcat', flags, READ_OPTIONS)
      const records = stdout
        .trim()
        .split('\n')
        .map(line => {
          const words = line.split(' ')
          const [partition, offset, timestamp] = words.map(Number)
          return { partition, offset, timestamp, value: words[3] }
        })
      assert.deepEqual(producer.deliveries.faultsIn(records), [])
      assert.equal(records.length, sent.length)
      return records.length
    },
    [Symbol.dispose]: () => clearInterval(timer),
  }
}
