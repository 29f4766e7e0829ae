/**
 * Goal: through the faults and crashes of leaderless brokers, franz-go and Sarama write each record
 * once and in order, and never stop.
 * Method: cases.ts and crashes.ts, with the clients of `npm run dev -- clients:install`.
 * @slow
 * @release
 */
import { join } from 'node:path'
import { test } from 'node:test'
import { FRANZ } from '../../clients/peers/peer-clients.ts'
import { PEERS, skipFor } from '../../peers.ts'
import { runCrashes } from './crashes.ts'
import type { Client } from './driver.ts'
import { runCases } from './run-cases.ts'

const CLIENTS = (['franz-go', 'sarama'] as const).map(
  (kind): Client => ({ kind, command: [join(PEERS, 'clients/go/driven'), kind] }),
)
const skip = skipFor(FRANZ.whyMissing)

for (const client of CLIENTS)
  test(client.kind, { concurrency: true, skip }, t => runCases(t, client))

test('a broker crashes, and then all', { skip }, () => runCrashes(CLIENTS, [1]))
