/**
 * Goal: an exactly-once program on librdkafka goes on when its group's coordinator stops or returns,
 * and when all brokers were down.
 * @slow
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import { groupAt } from '../../cluster/calls.ts'
import { skipOf } from '../clients.ts'
import { BOUNDED, pythonCommand } from '../programs.ts'
import { CONFLUENT, PEER_PYTHON } from './peer-clients.ts'

const OPTIONS = { skip: skipOf(CONFLUENT), timeout: 180_000 }

test('librdkafka copies each record once through restarts', OPTIONS, async t => {
  const values = ['at first', 'after a stop', 'after its return', 'after a kill of all']
  await using cluster = await Broker.startCluster({
    topics: { from: { records: values.map(value => ({ value })) }, to: {} },
    metastore: { cluster: { electionTimeoutMs: 2000 } },
  })
  // The producer has no other business with the group's coordinator, which would wake it.
  const busy = [await cluster.leaderOf('to', 0), await cluster.transactionCoordinatorOf('id')]
  const ids = [1, 2, 3]
  const [id] = ids.filter(one => !busy.includes(one))
  const [python, ...args] = pythonCommand(PEER_PYTHON, 'peers/through_restarts.py')
  args.push(cluster.addresses.join(), await groupAt(cluster, id, 'group'), 'id')
  const child = spawn(python, args, BOUNDED)
  t.after(() => void child.kill('SIGKILL'))
  let log = ''
  child.stderr.on('data', chunk => {
    log += chunk
  })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const expectCopy = async (): Promise<void> => {
    child.stdin.write('\n')
    assert.equal((await lines.next()).value, values.shift(), log)
  }

  await expectCopy()
  await cluster.stop(id)
  await expectCopy()
  await cluster.restart(id)
  await expectCopy()
  for (const one of ids) await cluster.kill(one)
  await Promise.all(ids.map(one => cluster.restart(one)))
  await expectCopy()
})
