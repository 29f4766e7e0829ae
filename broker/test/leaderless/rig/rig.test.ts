/**
 * Goal: the rig finds each kind of fault in a log, and a failure keeps its history.
 * Method: made-up logs and events.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { Deliveries } from './deliveries.ts'
import { withHistory } from './history.ts'

test('a duplicate, a loss, a swap, a wrong offset and a failed producer are faults', () => {
  const deliveries = new Deliveries()
  deliveries.sent.push(...'abc')
  deliveries.acknowledged.set('a', 0).set('b', -1).set('c', -1)
  const faultsIn = (values: string, excused?: string[]): string => {
    const log = [...values].map((value, offset) => ({ partition: 0, timestamp: 0, offset, value }))
    return deliveries.faultsIn(log, excused).join('; ')
  }
  assert.equal(faultsIn('axbc'), '')
  assert.equal(faultsIn('abcb', ['b']), 'b is at 1 and at 3')
  assert.equal(faultsIn('ac'), 'b is acknowledged and lost')
  assert.equal(faultsIn('acb'), 'b is out of order')
  assert.equal(faultsIn('xabc'), 'a is at 1, not at 0')
  deliveries.sent.push('d')
  deliveries.fatal = 'fenced'
  assert.equal(faultsIn('abcd'), 'the producer has stopped: fenced; d got no response')
})

test('a failure names a file that has all its events', async t => {
  const message = await withHistory(async ({ note }) => {
    for (let n = 0; n < 100; n++) note({ type: 'request', n })
    throw new Error('a record is lost')
  }).catch(String)
  const [, file] = /a record is lost\nThe history is in (.+), and/.exec(message) ?? []
  t.after(() => rmSync(dirname(file), { recursive: true }))
  assert.equal(readFileSync(file, 'utf8').match(/"request"/g)?.length, 100)
  assert.match(message, /"n":99}$/)
})
