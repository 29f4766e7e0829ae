/**
 * A scene of features.ts: the broker must see that a client reads a large answer, long before its
 * end. Else it takes a slow consumer for stalled, and closes it at each try.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import type * as Buffers from '../../../broker/src/memory/buffer-pool.ts'
import type * as Memory from '../../../broker/src/network/client-memory.ts'
import type { Connection } from '../../../broker/src/network/connection.ts'
import type * as Listeners from '../../../broker/src/network/listener.ts'

const HOST = '127.0.0.1'
const DAY_MS = 86_400_000
/** More than the system's buffers hold, so the broker has sent some of each part that was read. */
const PART = Buffer.alloc(2 ** 24)
const PARTS = 7
const FETCH = Buffer.from('000000080001000000000000', 'hex')
/** A client is stalled after two looks without progress. */
const LOOK = {
  ...{ elapsedMs: 1, stalledMs: 2, idleMs: DAY_MS },
  ...{ transferMs: DAY_MS, leewayMs: DAY_MS, patienceMs: DAY_MS },
}

function load<Module>(path: string): Promise<Module> {
  return import(new URL(path, import.meta.resolve('waymark/broker')).href)
}

export async function slowReader(): Promise<void> {
  const { BufferPool } = await load<typeof Buffers>('memory/buffer-pool.js')
  const { clientMemoryOf } = await load<typeof Memory>('network/client-memory.js')
  const { Listener } = await load<typeof Listeners>('network/listener.js')
  const size = PART.length
  const shares = {
    produceBytes: size,
    requestBytes: size,
    answerBytes: size,
    descriptionBytes: size,
  }
  let served: Connection | undefined
  const listener = new Listener({
    ...{ strangersMax: 1, connectionsMax: 1, frameBytesMax: 100, stalledMs: DAY_MS },
    memory: clientMemoryOf(4 * size, shares, new BufferPool(size)),
    async serve(_, connection) {
      served = connection
      return Array(PARTS).fill(PART)
    },
    onError: assert.ifError,
  })
  const socket = connect(await listener.listen({ name: 'test', host: HOST, port: 0 }), HOST)
  socket.write(FETCH)
  let [readBytes, looks] = [0, 0]
  for await (const { length } of socket) {
    readBytes += length
    if (readBytes === PARTS * size) break
    if (readBytes < looks * size) continue
    looks++
    served?.checkPace(LOOK)
  }
  assert.equal(readBytes, PARTS * size)
  await listener.close()
}
