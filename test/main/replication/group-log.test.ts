/**
 * Goal: a group's log returns the entries that it was given, from memory and from disk, after any
 * replacements, cuts and snapshots; and the right configuration and snapshot for each index.
 * Method: random work beside an array, over the real log on a disk in memory; opened again at the
 * end.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { decodeConfState } from '../../../src/codec/raft/conf-state.ts'
import { decodeGroupBase } from '../../../src/codec/raft/group-base.ts'
import { recoverGroups } from '../../../src/main/bootstrap/recover-groups.ts'
import { DiskLog } from '../../../src/main/log/disk-log.ts'
import { ENTRY_KIND } from '../../../src/main/log/replicated-log.ts'
import { type ConfState, EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import type { Entry } from '../../../src/main/raft/entry.ts'
import type { AppendWork } from '../../../src/main/raft/ready.ts'
import { GroupLog } from '../../../src/main/replication/group-log.ts'
import { FakeDisk } from '../../support/fake-disk.ts'
import { manifestOf } from './replica-fixture.ts'

const GROUP = 3

function voters(...ids: number[]): ConfState {
  return { ...EMPTY_CONF_STATE, voters: ids }
}

async function openDisk(files: FakeDisk): Promise<DiskLog> {
  const options = { directory: '', durability: 'fsync', files } as const
  return await DiskLog.open({ ...options, onFatal: error => assert.fail(String(error)) })
}

function work(fields: Partial<AppendWork>): AppendWork {
  const nothing = { hardState: undefined, snapshot: undefined, entries: [], responses: [] }
  return { ...nothing, mustSync: true, ...fields }
}

const stepArbitrary = fc.oneof(
  fc.record({
    type: fc.constant('append' as const),
    /** How many of the last entries are replaced. */
    replaced: fc.nat({ max: 4 }),
    /** Entries are large, so that those in memory outgrow their limit. */
    sizes: fc.array(fc.constantFrom(10, 1_500_000), { minLength: 1, maxLength: 4 }),
  }),
  fc.record({ type: fc.constant('cut' as const), kept: fc.nat({ max: 6 }) }),
  fc.record({ type: fc.constant('install' as const), ahead: fc.nat({ max: 5 }) }),
  fc.record({ type: fc.constant('apply' as const), behind: fc.nat({ max: 3 }) }),
  fc.record({ type: fc.constant('offer' as const), behind: fc.nat({ max: 3 }) }),
  fc.record({ type: fc.constant('configure' as const), voter: fc.integer({ min: 1, max: 9 }) }),
)

test('is like an array, over cuts, replacements and snapshots', { timeout: 60_000 }, async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(stepArbitrary, { maxLength: 20 }), async steps => {
      const files = new FakeDisk(4096)
      const disk = await openDisk(files)
      const log = new GroupLog(disk, GROUP, { configuration: voters(1), commit: 0 }, 1)
      let [cutIndex, cutTerm, term] = [0, 0, 1]
      let entries: Entry[] = []
      let offered = 0
      let applied = 0
      const configurations = [{ index: 0, configuration: voters(1) }]
      const last = (): number => cutIndex + entries.length
      const configurationAt = (index: number): ConfState =>
        configurations.filter(known => known.index <= index).at(-1)?.configuration ?? voters(1)

      for (const step of steps) {
        if (step.type === 'append') {
          term++
          const known = configurations.at(-1)?.index ?? 0
          const from = Math.max(cutIndex, known, offered, applied, last() - step.replaced) + 1
          const added = step.sizes.map((size, i): Entry => {
            return { term, index: from + i, kind: ENTRY_KIND.rows, payload: new Uint8Array(size) }
          })
          log.append(work({ hardState: { term, vote: 0, commit: 0 }, entries: added }))
          entries = [...entries.slice(0, from - cutIndex - 1), ...added]
        } else if (step.type === 'cut') {
          // The leader offers what it cuts off before it does.
          const index = Math.min(last() - step.kept, offered)
          const cutTermThere = log.term(index)
          log.cut(index, last())
          if (index > cutIndex) {
            entries = entries.slice(index - cutIndex)
            cutTerm = cutTermThere ?? -1
            cutIndex = index
          }
        } else if (step.type === 'install') {
          term++
          cutIndex = last() + step.ahead + 1
          cutTerm = term
          entries = []
          const configuration = voters(1, cutIndex + 1)
          configurations.splice(0, configurations.length, { index: cutIndex, configuration })
          const data = manifestOf({ lastSequence: cutIndex, lastIndex: cutIndex })
          const snapshot = { index: cutIndex, term, configuration, data }
          log.append(work({ hardState: { term, vote: 0, commit: cutIndex }, snapshot }))
          offered = cutIndex
        } else if (step.type === 'apply') {
          const index = last() - step.behind
          if (index <= Math.max(applied, cutIndex)) continue
          // A group of one keeps what was applied on disk only.
          log.committed([entries[index - cutIndex - 1]], index, index % 2 === 0)
          applied = index
        } else if (step.type === 'offer') {
          const index = last() - step.behind
          if (index <= offered) continue
          log.offerSnapshot(index, new Uint8Array(1))
          offered = index
        } else {
          const index = last()
          if (index <= (configurations.at(-1)?.index ?? 0)) continue
          configurations.push({ index, configuration: voters(step.voter) })
          log.configurationChanged(index, voters(step.voter))
        }
        assert.deepEqual([log.firstIndex(), log.lastIndex()], [cutIndex + 1, last()])
        assert.equal(log.term(cutIndex), cutTerm)
        for (let from = cutIndex + 1; from <= last(); from++) {
          const found = log.entries(from, last() + 1, 2_000_000) ?? []
          assert.ok(found.length > 0)
          for (const [i, entry] of found.entries()) {
            const expected = entries[from + i - cutIndex - 1]
            assert.deepEqual([entry.index, entry.term], [expected.index, expected.term])
            assert.equal(entry.payload.length, expected.payload.length)
          }
        }
        assert.equal(log.entries(cutIndex, last() + 1, 10), undefined)
        const snapshot = log.snapshot()
        assert.equal(snapshot?.index ?? 0, offered)
        if (snapshot === undefined) continue
        assert.equal(snapshot.term, log.term(offered))
        assert.deepEqual(snapshot.configuration, configurationAt(offered))
      }
      await disk.close()
      const again = await openDisk(files)
      assert.deepEqual([again.firstIndex(GROUP), again.lastIndex(GROUP)], [cutIndex + 1, last()])
      await again.close()
    }),
    { numRuns: 25 },
  )
})

test('only a leader with followers keeps applied entries in memory', async () => {
  for (const [members, isLeader, isKept] of [
    [voters(1, 2, 3), true, true],
    [voters(1, 2, 3), false, false],
    [voters(1), true, false],
  ] as const) {
    await using disk = await openDisk(new FakeDisk(4096))
    const log = new GroupLog(disk, GROUP, { configuration: members, commit: 0 }, 1)
    const [applied, next] = [1, 2].map((index): Entry => {
      return { term: 1, index, kind: ENTRY_KIND.rows, payload: Uint8Array.of(index) }
    })
    log.append(work({ entries: [applied, next] }))
    log.committed([applied], 1, isLeader)
    const read = (index: number): Entry | undefined => log.entries(index, index + 1, 1000)?.[0]
    assert.deepEqual(read(1)?.payload, applied.payload)
    // An entry that is read from the disk is a copy.
    assert.equal(read(1) === applied, isKept)
    assert.equal(read(2), next)
  }
})

test('a crash between the base of a snapshot and its cut leaves the snapshot', async () => {
  const files = new FakeDisk(4096)
  const disk = await openDisk(files)
  const manifest = manifestOf({ epoch: 2, lastSequence: 90, lastIndex: 95 })
  // Entries of a deposed leader, which were never committed.
  const stale = manifestOf({ epoch: 2, version: 9, lastSequence: 9, lastIndex: 9 })
  const entries: Entry[] = Array.from({ length: 20 }, (_, i) => {
    const kind = i === 10 ? ENTRY_KIND.manifest : ENTRY_KIND.rows
    return { term: 2, index: i + 1, kind, payload: i === 10 ? stale : new Uint8Array(5) }
  })
  const log = new GroupLog(disk, GROUP, { configuration: voters(1, 2, 3), commit: 0 }, 1)
  log.append(work({ hardState: { term: 2, vote: 0, commit: 0 }, entries }))
  // The last record that reaches the disk is the one before the cut.
  const cut = disk.cut.bind(disk)
  disk.cut = () => 0
  const snapshot = { index: 100, term: 4, configuration: voters(1, 2, 4), data: manifest }
  log.append(work({ hardState: { term: 4, vote: 0, commit: 100 }, snapshot }))
  disk.cut = cut
  await disk.close()

  const again = await openDisk(files)
  const groups = await recoverGroups(again, 1, GROUP + 1, () => voters(1, 2, 3))
  const recovered = { configuration: voters(1, 2, 4), commit: 100, manifest, isAlone: false }
  assert.deepEqual(groups[GROUP], recovered)
  assert.deepEqual([again.firstIndex(GROUP), again.lastIndex(GROUP)], [101, 100])
  assert.equal(again.term(GROUP, 100), 4)
  await again.close()
})

test('a cut comes with a base: the configuration there, and the commit that allowed it', async () => {
  await using disk = await openDisk(new FakeDisk(4096))
  const log = new GroupLog(disk, GROUP, { configuration: voters(1), commit: 0 }, 1)
  const payload = new Uint8Array(1)
  const entries = [1, 2, 3].map(index => ({ term: 1, index, kind: ENTRY_KIND.rows, payload }))
  log.append(work({ hardState: { term: 1, vote: 0, commit: 0 }, entries }))
  log.configurationChanged(1, voters(1, 2))
  log.cut(2, 3)
  const stored = disk.groupState(GROUP)?.configuration
  assert.ok(stored)
  const { commit, configuration } = decodeGroupBase(stored.bytes, 'the base')
  assert.deepEqual([stored.index, commit, decodeConfState(configuration).voters], [2, 3, [1, 2]])
})

test('a log that was cut without a manifest is CORRUPTION', async () => {
  const files = new FakeDisk(4096)
  const disk = await openDisk(files)
  disk.setHardState(GROUP, 1, 0)
  disk.append(GROUP, 1, 1, ENTRY_KIND.rows, new Uint8Array(5))
  disk.cut(GROUP, 1, 1)
  await disk.close()
  const again = await openDisk(files)
  const recovering = recoverGroups(again, 1, GROUP + 1, () => voters(1))
  await assert.rejects(recovering, { code: 'CORRUPTION', message: /group 3: no manifest/ })
  await again.close()
})

test('a restart knows the commit index: a mebibyte behind at most, exactly after a close', async () => {
  const files = new FakeDisk(4096)
  let disk = await openDisk(files)
  const initial = voters(1, 2, 3)
  const reopened = async (): Promise<number> => {
    await disk.close()
    disk = await openDisk(files)
    const [group] = (await recoverGroups(disk, 1, GROUP + 1, () => initial)).slice(GROUP)
    assert.deepEqual(group.configuration, initial)
    return group.commit
  }
  const entry = (index: number): Entry => {
    return { term: 1, index, kind: ENTRY_KIND.rows, payload: new Uint8Array(400_000) }
  }
  const log = new GroupLog(disk, GROUP, { configuration: initial, commit: 0 }, 1)
  for (let index = 1; index <= 10; index++) {
    log.append(work({ entries: [entry(index)] }))
    log.committed([entry(index)], index, true)
  }
  assert.equal(await reopened(), 9)
  const next = new GroupLog(disk, GROUP, { configuration: initial, commit: 9 }, 1)
  next.noteCommit(10)
  assert.equal(await reopened(), 10)
})

test('the manifests of a group without rows give way to the installed one', async () => {
  const files = new FakeDisk(4096)
  await using disk = await openDisk(files)
  const log = new GroupLog(disk, 0, { configuration: voters(1), commit: 0 }, 1)
  const append = (kind: number, payload: Uint8Array): void => {
    log.append(work({ entries: [{ term: 1, index: log.lastIndex() + 1, kind, payload }] }))
  }
  append(ENTRY_KIND.rows, Uint8Array.of(1))
  const manifests = [1, 2, 3, 4].map(version => manifestOf({ version, lastIndex: 1 }))
  for (const manifest of manifests) append(ENTRY_KIND.manifest, manifest)
  const firstAfter = (installed: number, applied: number): number => {
    log.offerSnapshot(1, manifests[installed])
    log.cutManifests(applied, applied)
    return log.firstIndex()
  }
  assert.equal(firstAfter(3, 5), 1, 'the rows are still in the log')
  log.cut(1, 2)
  assert.equal(firstAfter(2, 5), 2, 'the newest manifest is not installed yet')
  assert.equal(firstAfter(3, 5), 5)
  assert.deepEqual([log.snapshot()?.index, log.snapshot()?.data], [5, manifests[3]])
  await disk.drained()
  await using again = await openDisk(files.copy().crashPower(() => false))
  const [{ manifest, commit }] = await recoverGroups(again, 1, 1, () => voters(1))
  assert.deepEqual([manifest, commit], [manifests[3], 5])
})
