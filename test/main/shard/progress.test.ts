/** Goal: a node that learns of its removal without an entry ends only the waits of callers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Progress } from '../../../src/main/shard/progress.ts'

test("dismiss() rejects the callers' waits, and leaves the node's own and later ones", async () => {
  const progress = new Progress()
  const [own, callers] = [progress.reached(1), progress.reached(1, {})]
  progress.dismiss(new Error('no replica'))
  const later = progress.reached(1, {})
  progress.advance(1)
  await assert.rejects(callers, /no replica/)
  await Promise.all([own, later])
})
