/**
 * Goal: elections and transfers are logged with their reasons, in few lines.
 * Method: made-up events of 256 shards, and a real cluster.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Logger, SILENT } from '../../../src/main/base/logger.ts'
import { ElectionLog, TRANSFER_REASON } from '../../../src/main/cluster/election-log.ts'
import { message } from '../../../src/main/raft/message.ts'
import { TestCluster } from '../../store/cluster/test-cluster.ts'
import { until } from '../../support/until.ts'

type Line = Record<string, unknown>

function loggerInto(lines: Line[]): Logger {
  return { ...SILENT, info: (details, msg) => void lines.push({ msg, ...details }) }
}

/** The lines of node 1 after `act` was done for each of 256 shards. Node 3 is down. */
function linesAfter(act: (log: ElectionLog, shard: number) => void, isVoter = true): Line[] {
  const lines: Line[] = []
  const log = new ElectionLog({
    ...{ nodeId: 1, shardCount: 256, logger: loggerInto(lines) },
    isReachable: member => member !== 3,
    isVoter: () => isVoter,
  })
  for (let shard = 0; shard < 256; shard++) act(log, shard)
  log.close()
  return lines.map(({ shards, ...rest }) => {
    assert.equal((shards as number[]).length, 256)
    return rest
  })
}

/** Each step is a leader and its term. */
function history(...steps: [number, number][]): (log: ElectionLog, shard: number) => void {
  return (log, shard) => {
    for (const [nodeId, term] of steps) log.onLeader(shard, { nodeId, term })
  }
}

const reasonsIn = (lines: Line[]): unknown[] => lines.map(({ reason }) => reason)

test('an election names why the former leader was lost', () => {
  const reason = 'the connection to the leader was lost'
  assert.deepEqual(linesAfter(history([3, 1], [0, 1], [0, 2], [1, 2])), [
    { msg: 'this node has lost its leader', leader: 3, reason },
    { msg: 'this node was elected leader', formerLeader: 3, reason },
  ])
  assert.match(String(linesAfter(history([2, 1], [0, 1], [1, 2]))[1].reason), /no heartbeat/)
  // A node that only votes and follows has nothing to tell.
  assert.deepEqual(linesAfter(history([2, 1], [0, 2], [3, 2])), [])
})

test('a leader says why it steps down', () => {
  const first = 'no leader was known since this node started'
  assert.deepEqual(reasonsIn(linesAfter(history([1, 1], [0, 1]))), [
    first,
    'the leader lost contact with a majority',
  ])
  assert.match(String(linesAfter(history([1, 1], [0, 1]), false)[1].reason), /was removed/)
  assert.match(String(linesAfter(history([1, 1], [2, 2]))[1].reason), /newer term/)
})

test('a transfer that does not take place is logged as failed', () => {
  const reason = TRANSFER_REASON.unhealthy
  const lines = linesAfter((log, shard) => {
    log.onLeader(shard, { nodeId: 1, term: 1 })
    log.beginTransfer(shard, 2, reason)
    log.onSent(shard, message('timeoutNow', 2))
    log.endTransfer(shard)
  })
  assert.deepEqual(lines.slice(1), [{ msg: 'a leader transfer has failed', to: 2, reason }])
})

test('a cluster logs a move, its reversal by balancing, a shutdown and a crash', async () => {
  const lines: Line[] = []
  const options = { shards: 3, durability: 'os', logger: loggerInto(lines) } as const
  await using cluster = await TestCluster.start(3, options)
  const has = (msg: RegExp, reason: string): boolean =>
    lines.some(line => msg.test(String(line.msg)) && line.reason === reason)
  const store = cluster.node(1)
  await until(() => has(/elected/, 'no leader was known since this node started'))
  await until('a move is logged', async () => {
    if (has(/transferred/, TRANSFER_REASON.request)) return true
    // An overloaded machine may let a transfer time out.
    await store.transferLeadership(0, 2).catch(() => {})
    return false
  })
  await until(() => has(/elected/, 'the former leader transferred the leadership'))
  await until(() => has(/transferred/, TRANSFER_REASON.balancing))
  await until('a shutdown is logged', async () => {
    await until(() => cluster.node(3).leaderOf(2)?.nodeId === 3)
    await cluster.close(3)
    await cluster.open(3)
    return has(/transferred/, TRANSFER_REASON.closing)
  })
  await until('a crash is logged', async () => {
    await until(() => cluster.node(2).leaderOf(1)?.nodeId === 2)
    await cluster.node(2).close({ abrupt: true })
    await until(() => ![undefined, 2].includes(store.leaderOf(1)?.nodeId))
    await cluster.open(2)
    return has(/elected/, 'the connection to the leader was lost')
  })
})
