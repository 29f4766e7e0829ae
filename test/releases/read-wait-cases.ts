/** The cases of read-waits.test.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetastoreOptions } from '../../src/index.ts'
import { type Pair, readWaitsOf } from './read-waits.ts'
import { COMMITS, isBefore, releaseOf, thisRelease, type Version } from './release-builds.ts'

type Options = Pick<MetastoreOptions, 'readOrder' | 'writeOrder' | 'readPath'>

const SETTINGS: [since: string, options: Options][] = [
  ['0.3.0', {}],
  ['0.3.0', { readPath: 'worker' }],
  ['0.5.0', { writeOrder: 'partition' }],
  ['0.5.0', { writeOrder: 'partition', readPath: 'worker' }],
  ['0.6.0', { readOrder: 'partition' }],
  ['0.6.0', { readOrder: 'partition', writeOrder: 'partition', readPath: 'worker' }],
  ['0.6.0', { readOrder: 'shard', writeOrder: 'partition', readPath: 'caller' }],
]

const isLookup = ({ read }: Pair): boolean => read === 'get' || read.startsWith('findByOffset')
const isOfRecords = ({ read }: Pair): boolean => /^(get|getMany|hasMany|scan)$/.test(read)

function changesResult(pair: Pair): boolean {
  const { read, write, isSamePartition } = pair
  if (!isSamePartition) return false
  if (write === 'removeTopics') return true
  if (isOfRecords(pair)) return write === 'put'
  const isInsideLog = isLookup(pair) && read !== 'findByOffset beyond the end'
  return isInsideLog ? write === 'replaceObjects' : write !== 'put'
}

/** The changes under "From 0.5.0" on the upgrade page. */
function isChangeFrom050(pair: Pair, { writeOrder, readPath }: Options): boolean {
  if (pair.read === 'listPartitions' || changesResult(pair)) return false
  if (writeOrder === 'partition' && !pair.isSamePartition) return !pair.waits
  if (readPath === 'worker') return false
  if (isLookup(pair)) return !pair.waits
  return isOfRecords(pair) && pair.waits === (writeOrder === undefined)
}

/** The changes under "From 0.6.0": these reads wait as they did in 0.5.0. */
function isChangeFrom060(pair: Pair, { readOrder, writeOrder, readPath }: Options): boolean {
  if (!pair.waits || readOrder === 'partition') return false
  if ((readOrder ?? writeOrder) !== 'partition') return readPath === 'worker'
  return pair.isSamePartition && (readPath === 'worker' || !(isLookup(pair) || isOfRecords(pair)))
}

export function testReadWaits(versions: readonly Version[]): void {
  for (const [since, options] of SETTINGS) {
    test(`reads wait as in the earlier releases, with ${JSON.stringify(options)}`, async t => {
      const pairs = await readWaitsOf(await thisRelease(), options)
      const wrong = pairs.filter(pair => changesResult(pair) && !pair.waits)
      assert.deepEqual(wrong, [], 'reads that pass a write which changes their result')
      for (const version of versions) {
        if (isBefore(version, since)) continue
        const release = await releaseOf(COMMITS[version])
        if (release === undefined) return t.skip(`the checkout lacks the git history of ${version}`)
        const old = await readWaitsOf(release, options)
        const isNamed = (pair: Pair): boolean =>
          isBefore(version, '0.6.0')
            ? isChangeFrom050(pair, options)
            : version === '0.6.0' && isChangeFrom060(pair, options)
        const changed = pairs.filter((pair, i) => pair.waits !== old[i].waits && !isNamed(pair))
        assert.deepEqual({ version, changed }, { version, changed: [] })
      }
    })
  }
}
