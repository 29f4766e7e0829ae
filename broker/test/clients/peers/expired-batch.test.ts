/**
 * Goal: a batch that expires in an outage does not hold up Java's next one for a minute.
 * Method: the bucket refuses uploads until the first batch has expired. The second one has its
 * sequence by then, and itself expires half a minute later.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { HeldBackError } from '../../../src/log/producers/producers.ts'
import { RefusedBatches } from '../../../src/log/producers/refused-batches.ts'
import { RECORD_OBJECTS, startBroker, until } from '../../support/kit.ts'
import { valuesOf } from '../../testing/support.ts'
import { skipOf } from '../clients.ts'
import { BOUNDED } from '../programs.ts'
import { JAVA, javaProgram } from './peer-clients.ts'

const OPTIONS = { skip: skipOf(JAVA), timeout: 300_000 }

for (const [kind, before] of Object.entries({ first: [], later: ['before'] })) {
  test(`Java goes on after a ${kind} batch has expired`, OPTIONS, async t => {
    await using kit = await startBroker()
    await kit.createTopic('orders')
    const [java, ...args] = [...javaProgram('Expiring'), kit.broker.address, 'orders', ...before]
    const child = spawn(java, args, { ...BOUNDED, stdio: ['pipe', 'pipe', 'ignore'] })
    t.after(() => child.kill('SIGKILL'))
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    const nextLine = async (): Promise<string> => (await lines.next()).value

    assert.equal(await nextLine(), 'ready')
    const outage = kit.bucket.fail({ method: 'put', key: RECORD_OBJECTS })
    child.stdin.end('\n')
    assert.equal(await nextLine(), 'expires: failed')
    const refusals = t.mock.method(RefusedBatches.prototype, 'refuse').mock
    await until('the second batch is held back', () =>
      refusals.calls.some(({ result }) => result instanceof HeldBackError),
    )
    outage.end()
    assert.equal(await nextLine(), 'behind: written')
    assert.deepEqual(await valuesOf(kit.broker, 'orders'), [...before, 'behind'])
  })
}
