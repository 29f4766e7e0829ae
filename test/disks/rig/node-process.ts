/**
 * The process of one or more nodes, which a test drives by messages (nodes.ts). Write number n
 * puts a value that depends on n into partition n % PARTITIONS, and a small one beside it.
 */
import assert from 'node:assert/strict'
import { Metastore, type MetastoreOptions, type RecordBatchOperation } from '../../../src/index.ts'
import { noise } from '../../support/random.ts'
import { nowMs } from './recording.ts'

const TOPIC_ID = '00112233-4455-4677-8899-aabbccddeeff'
const PARTITIONS = 8
const NOISE = Buffer.from(noise(2 ** 20, 1))
const PATIENT = { timeoutMs: 60_000 }

export interface Write {
  readonly n: number
  readonly sizeBytes: number
}

const stores = new Map<number, Metastore>()
const storeOf = (nodeId: number) => stores.get(nodeId) ?? assert.fail(`node ${nodeId} is closed`)
const placeOf = (n: number) => ({ topicId: TOPIC_ID, partition: n % PARTITIONS })

/** It cannot be compressed, and begins with a text by which a fault of the device finds it. */
function contentOf({ n, sizeBytes }: Write): Buffer {
  const from = (n * 65_537) % (NOISE.length - sizeBytes)
  return Buffer.concat([Buffer.from(`<write ${n}>`), NOISE.subarray(from, from + sizeBytes)])
}

const CALLS = {
  async open(options: MetastoreOptions, from?: { clusterId: string }): Promise<string> {
    const store = await (from ? Metastore.restore({ ...options, from }) : Metastore.open(options))
    stores.set(options.cluster?.nodeId ?? 1, store)
    return store.clusterId
  },

  /** @returns when the write was acknowledged */
  async write(nodeId: number, write: Write): Promise<number> {
    const rows: RecordBatchOperation[] = [
      { type: 'put', key: `value ${write.n}`, value: contentOf(write) },
      { type: 'put', key: `twin ${write.n}`, value: Uint8Array.of(1) },
    ]
    await storeOf(nodeId).records('k').batch(placeOf(write.n), rows, PATIENT)
    return nowMs()
  },

  /** @returns the numbers of the writes that the node lacks. None may be there in part. */
  async missing(nodeId: number, writes: readonly Write[]): Promise<number[]> {
    const missing: number[] = []
    for (const write of writes) {
      const keys = [`value ${write.n}`, `twin ${write.n}`]
      const records = storeOf(nodeId).records('k')
      const [value, twin] = await records.getMany(placeOf(write.n), keys, PATIENT)
      assert.equal(value === undefined, twin === undefined, `half of write ${write.n}`)
      if (value === undefined) missing.push(write.n)
      else assert.ok(contentOf(write).equals(value), `write ${write.n} has another value`)
    }
    return missing
  },

  /** Calls a method of a store, or awaits a property. */
  async store(nodeId: number, name: keyof Metastore, ...args: unknown[]): Promise<unknown> {
    const member: unknown = storeOf(nodeId)[name]
    return await (typeof member === 'function' ? member.apply(storeOf(nodeId), args) : member)
  },

  async clusters(objectStore: string): Promise<number> {
    return (await Metastore.clusters({ objectStore })).length
  },
}
export type Calls = typeof CALLS

process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
process.on('message', ({ id, name, args }: { id: number; name: keyof Calls; args: unknown[] }) => {
  const call = CALLS[name] as (...args: unknown[]) => Promise<unknown>
  call(...args).then(
    value => process.send?.({ id, value }),
    ({ code, message, retryable }) => process.send?.({ id, error: { code, message, retryable } }),
  )
})
