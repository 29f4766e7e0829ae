/** lmdb's reads of a filled store. Its codecs decode each row in lmdb's own buffers. */
import type { Answers } from '../harness/answers.ts'
import { getU32be } from '../harness/measured-store.ts'
import { openLmdb } from '../store/peers/lmdb.ts'
import { requirePeer } from '../store/peers/peers.ts'
import { baseOffsetOf, type Shape } from './extents.ts'
import { extentOf, lastOffsetIn, newKey, sizeIn, timestampIn, writeKey } from './peer-rows.ts'
import type { Queries } from './queries.ts'
import { checkPlan, FETCHES, peerReadsOf, type Reads, rowsOf, synchronous } from './reads.ts'

export function lmdbReads(folder: string, shape: Shape): Reads {
  const start = newKey()
  const extents = openLmdb(requirePeer, folder, { readKey: lastOffsetIn, decode: extentOf })
  // Waymark's walks read these fields too, and build no extents.
  const walked = { sizeBytes: 0, maxTimestamp: 0 }
  const walks = openLmdb(requirePeer, folder, {
    readKey: lastOffsetIn,
    decode(value) {
      walked.sizeBytes += sizeIn(value)
      walked.maxTimestamp = Math.max(walked.maxTimestamp, timestampIn(value))
      return getU32be(value, 0)
    },
  })
  // A range seeks anew whenever it is iterated.
  const reused = extents.getRange({ start, limit: 1 })
  const lookUp = (range: typeof reused, queries: Queries, i: number, answers: Answers): void => {
    writeKey(start, queries.partitions[i], queries.offsets[i])
    let baseOffset = -1
    for (const { key, value } of range) {
      value.lastOffset = key
      baseOffset = value.baseOffset
      break
    }
    answers.expect(baseOffset, queries.baseOffsets[i])
  }
  const lookup = {
    'getRange with codecs': synchronous((queries, i, answers) =>
      lookUp(extents.getRange({ start, limit: 1 }), queries, i, answers),
    ),
    'a reused range with codecs': synchronous((queries, i, answers) =>
      lookUp(reused, queries, i, answers),
    ),
  }
  const limit = rowsOf('list', shape)
  const list = synchronous(({ partitions, indexes, offsets }, i, answers) => {
    writeKey(start, partitions[i], offsets[i])
    const page = []
    for (const { key, value } of extents.getRange({ start, limit })) {
      value.lastOffset = key
      page.push(value)
    }
    answers.expect(page[limit - 1].baseOffset, baseOffsetOf(partitions[i], indexes[i] + limit - 1))
  })
  const sum = synchronous(({ partitions }, i, answers) => {
    writeKey(start, partitions[i], 0)
    let last = -1
    for (const { value } of walks.getRange({ start, limit: shape.length })) last = value
    answers.expect(last, baseOffsetOf(partitions[i], shape.length - 1))
  })
  const open = extents.getRange({ start })
  // It does less than planFetch: it does not tell the ends of the logs, and has no budget for a call.
  const fetches = (task: keyof typeof FETCHES): Reads['calls'][typeof task] => {
    const { partitions: width, maxBytes } = FETCHES[task]
    const limits = { maxBytes, length: shape.length }
    const call = synchronous((queries, i, answers) => {
      for (let at = i * width; at < (i + 1) * width; at++) {
        writeKey(start, queries.partitions[at], queries.offsets[at])
        const plan = []
        let sizeBytes = 0
        for (const { key, value } of open) {
          value.lastOffset = key
          sizeBytes += value.sizeBytes
          const end = queries.indexes[at] + plan.push(value)
          if (sizeBytes >= maxBytes || end === shape.length) break
        }
        checkPlan(plan, queries, at, limits, answers)
      }
    })
    return { [`a reused range for ${width} partitions`]: call }
  }
  return peerReadsOf({
    lookup,
    fetch: fetches('fetch'),
    replay: fetches('replay'),
    list: { 'getRange of extents': list },
    sum: { 'getRange of sizes and times': sum },
  })
}
