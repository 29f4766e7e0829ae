/**
 * Goal: the log, the metrics and `waymark status` name a long round trip and a blocked event loop.
 * Method: three nodes, of which one responds to pings late.
 * @slow
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveAdmin } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { Shell } from '../../main/cli/shell.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from './test-cluster.ts'

const TOKEN = 'a token of the tests, and long enough'

test('an operator sees a long round trip and a blocked event loop', async t => {
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, message: string) => warnings.push(message) }
  await using cluster = await TestCluster.start(3, { logger, durability: 'os' })
  const { health } = engineOf(cluster.node(3)).clusterNode
  const answer = health.answer.bind(health)
  const late: typeof answer = request => sleep(200).then(() => answer(request))
  t.mock.method(health, 'answer', late)
  const tooLong = /^the round trip to node 3 takes .* raise cluster.electionTimeoutMs/
  await until('both others warn', () => warnings.filter(one => tooLong.test(one)).length === 2)

  await using shell = await Shell.open()
  const { port } = await serveAdmin(cluster.node(1), { port: 0, token: TOKEN })
  writeFileSync(shell.path('token'), TOKEN, { mode: 0o600 })
  const status = `waymark status --admin 127.0.0.1:${port} --token-file token`
  const { out } = await shell.run(status)
  assert.match(out, /^The round trip from node \d to node \d takes .* the election timeout/m)
  assert.match(out, /ROUND TRIP\n1 .* -\n2 .* [\d.]+ [µm]?s\n3 .* [\d.]+ m?s\n/)
  const [{ roundTrips }] = JSON.parse((await shell.run(`${status} --json`)).out).members
  assert.deepEqual([roundTrips[1].nodeId, roundTrips[1].isTooLong], [3, true])

  warnings.length = 0
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100)
  const blocked = /^the event loop of this node was blocked for [\d.]+ s/
  await until('all warn', () => warnings.filter(one => blocked.test(one)).length >= 3)
})
