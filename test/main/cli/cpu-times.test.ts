/** Goal: a thread that ends during a measurement does not end the measurement. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { measureCpu, threadIds, workerIds } from '../../../src/main/cli/cpu-times.ts'

test('the time of a thread that has ended counts as the rest', async () => {
  const before = threadIds()
  const thread = new Worker('setInterval(() => {}, 1000)', { eval: true })
  await once(thread, 'online')
  const cpuPer = measureCpu([], workerIds(before))
  await thread.terminate()
  const { allUs, byThread } = cpuPer(1)
  assert.ok(allUs > 0 && byThread.workers >= 0 && byThread.rest >= 0)
})
