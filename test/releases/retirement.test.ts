/**
 * Goal: this release cancels or completes a retirement that 0.6.0 began, and 0.6.0 reads its notes.
 * Method: stores of both releases over one bucket.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, type MetastoreOptions } from '../../src/index.ts'
import { append, expectWhole, HOUR_MS, TP } from '../store/retirement-drill.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'
import { COMMITS, releaseOf } from './release-builds.ts'

for (const finisher of ['this release', '0.6.0']) {
  test(`a retirement of 0.6.0 is cancelled, repeated, and made final by ${finisher}`, async t => {
    const Old = (await releaseOf(COMMITS['0.6.0']))?.Metastore
    if (Old === undefined) return t.skip('the checkout lacks the commit')
    const [bucket, directory] = [new TestBucket(), await temporaryDirectory()]
    t.after(() => rm(directory, { recursive: true }))
    const optionsOf = (name: string, garbageDelayMs = 0): MetastoreOptions => ({
      dataDir: join(directory, name),
      objectStore: bucket,
      shards: 2,
      workers: 1,
      durability: 'os',
      garbageDelayMs,
      garbageIntervalMs: null,
    })
    await using source = await Old.open(optionsOf('source'))
    const { clusterId } = source
    await append(source, 0)
    await source.checkpoint('kept')
    await source.close()
    await using oldCopy = await Old.restore({ ...optionsOf('copy'), from: { clusterId } })
    await oldCopy.setStartOffset(TP, 1)
    await oldCopy.flush()
    const retire = (): Promise<unknown> => Old.retire(optionsOf('copy'), clusterId)
    const cancel = (): Promise<void> => Metastore.cancelRetirement(optionsOf('source'), clusterId)

    await retire()
    await assert.rejects(Metastore.open(optionsOf('source')), { message: /--cancel/ })
    await cancel()
    assert.deepEqual((await oldCopy.collectGarbage()).relatives, [clusterId])
    {
      await using back = await Old.open(optionsOf('source'))
      await expectWhole(bucket, back, 1)
    }

    await retire()
    if (finisher === '0.6.0') {
      assert.equal((await oldCopy.collectGarbage()).objects, 1)
      await assert.rejects(cancel(), { code: 'CONFLICT', message: /it is final/ })
    } else {
      await oldCopy.close()
      await using patient = await Metastore.open(optionsOf('copy', HOUR_MS))
      const { heldBy } = await patient.collectGarbage()
      assert.deepEqual(
        heldBy?.map(({ kind }) => kind),
        ['delay', 'retirement'],
      )
    }
    await oldCopy.close()
    await using copy = await Metastore.open(optionsOf('copy'))
    await copy.compact()
    await copy.collectGarbage()
    const left = (await bucket.storedKeys()).filter(key => /^object|withdrawn|retired/.test(key))
    assert.deepEqual(left, [])
  })
}
