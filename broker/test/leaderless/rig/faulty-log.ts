/** A LeaderlessLog whose uploads and commits a test can hold or fail, and whose calls are noted. */
import assert from 'node:assert/strict'
import { type Metastore, MetastoreError } from 'waymark'
import { LeaderlessLog, type ProduceBatch } from 'waymark/leaderless'
import { batchesOf } from '../../../src/log/producers/stored-batches.ts'
import type { Note } from './history.ts'
import { recordsOf } from './records.ts'

/** What happens to one object. Each step is awaited, and may throw. */
export interface Fault {
  beforeUpload?(): unknown
  beforeCommit?(): unknown
  afterCommit?(): unknown
}

export type FaultOf = (object: Buffer) => Fault | undefined

export function failUpload(): never {
  throw new MetastoreError('UNAVAILABLE', 'the test has failed the upload')
}

export function leaveInDoubt(): never {
  throw new MetastoreError('INDETERMINATE', 'the test has dropped the result')
}

export function faultyLog(store: Metastore, faultOf: FaultOf, note: Note): LeaderlessLog {
  const log = new LeaderlessLog(faultyStore(store, faultOf, note), { uploadIntervalMs: 5 })
  const noteRequest = ({ topicPartition: { partition }, records }: ProduceBatch) => {
    assert.ok(records !== null)
    const [first] = batchesOf(Buffer.from(records))
    const { producerId: id, producerEpoch: epoch, baseSequence: sequence } = first
    const values = recordsOf(records, partition).map(({ value }) => value)
    const batch = { partition, id, epoch, sequence, values: values.join() }
    note({ type: 'request', ...batch })
    return batch
  }
  const produceRequest: LeaderlessLog['produceRequest'] = (batches, options) => {
    const noted = batches.map(noteRequest)
    const { ready, results } = log.produceRequest(batches, options)
    const noting = results.then(all => {
      for (const [i, result] of all.entries()) note({ type: 'response', ...noted[i], ...result })
      return all
    })
    return { ready, results: noting }
  }
  return overridden(log, {
    produceRequest,
    async produce(topicPartition, records) {
      const batch = noteRequest({ topicPartition, records })
      const result = await log.produce(topicPartition, records)
      note({ type: 'response', ...batch, ...result })
      return result
    },
  })
}

function faultyStore(store: Metastore, faultOf: FaultOf, note: Note): Metastore {
  const faults = new Map<unknown, Fault | undefined>()
  const objects = overridden(store.objects, {
    async put(objectId, data, options) {
      faults.set(objectId, faultOf(Buffer.concat([data].flat())))
      await faults.get(objectId)?.beforeUpload?.()
      await store.objects.put(objectId, data, options)
      note({ type: 'upload', isShared: store.isSharedObject(objectId) })
    },
  })
  return overridden(store, {
    objects,
    async append(request, options) {
      const fault = faults.get(request.objectId)
      // Of a shared object's commits, only the first meets the fault.
      faults.delete(request.objectId)
      await fault?.beforeCommit?.()
      const results = await store.append(request, options)
      for (const [i, { topicPartition, producer }] of request.batches.entries()) {
        note({ type: 'commit', partition: topicPartition.partition, ...producer, ...results[i] })
      }
      await fault?.afterCommit?.()
      return results
    },
    setProducer(topicPartition, producer, options) {
      note({ type: 'setProducer', partition: topicPartition.partition, ...producer })
      return store.setProducer(topicPartition, producer, options)
    },
  })
}

/** Leaves the target as it is, because several logs share a store. */
export function overridden<T extends object>(target: T, overrides: NoInfer<Partial<T>>): T {
  return new Proxy(target, {
    get(_, name) {
      const value: unknown = Reflect.get(name in overrides ? overrides : target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
