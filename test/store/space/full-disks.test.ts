/**
 * Goal: nodes whose own files fill their disks go on by themselves, with one, three and five voters.
 * Meanwhile writes are rejected and not left hanging, and reads are served.
 * Method: whole nodes on small simulated volumes, in virtual time. Nobody ever adds space.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { MetastoreError } from '../../../src/codec/errors.ts'
import { TP_BYTES } from '../../../src/codec/keys.ts'
import { RecordStore } from '../../../src/main/api/record-store.ts'
import type { Engine } from '../../../src/main/node/engine.ts'
import { creation } from '../../simulation/chains/episodes.ts'
import type { Machine } from '../../simulation/chains/machine.ts'
import {
  expectAcknowledged,
  expectOpen,
  expectProgress,
  pauseWriters,
} from '../../simulation/chains/promises.ts'
import { type ChainSettings, drawSettings } from '../../simulation/chains/settings.ts'
import { Site } from '../../simulation/chains/site.ts'
import { Dice } from '../../support/dice.ts'

const SEGMENT_BYTES = 65_536
const PARTITION = { topicId: '', partition: 0 }
const QUORUM_FULL = /^OVERLOADED.*the disks of too many voters are full/

/** Plays the story on open nodes. Afterwards writes must go on, and every node must have them. */
async function play(
  settings: Partial<ChainSettings> & { nodes: number },
  story: (site: Site) => Promise<void>,
): Promise<void> {
  const dice = new Dice(1)
  const all: ChainSettings = {
    ...drawSettings(dice),
    ...{ isSolo: settings.nodes === 1, interruptsCreation: false, smallDisks: 'none' },
    ...{ pageBytes: 4096, valueBytesMax: 6000 },
    ...{ segmentBytes: SEGMENT_BYTES, shards: 1, busyShards: 1, burst: 1 },
    ...{ memtableBytesMax: 1_048_576, cacheBytesMax: 0, ...settings },
  }
  const site = new Site(1, dice, all, false)
  await site.run(async () => {
    await creation(site)
    await site.until(() => (site.members[0].open?.shards[0].isLeading ? undefined : 'no leader'))
    await pauseWriters(site)
    await story(site)
    await expectProgress(site)
    for (const machine of site.members) await expectAcknowledged(site, machine)
  })
}

/** Leaves each disk room for two more segments. */
function shrink(machines: readonly Machine[]): void {
  for (const { volume } of machines) volume.sizeBytes = volume.usedBytes + 2.5 * SEGMENT_BYTES
}

function setOutage({ members }: Site, isOn: boolean): void {
  for (const { bucket } of members) bucket.setOutage(isOn ? 'no tables' : 'none')
}

/** Lets the writers fill these disks while no flush succeeds. */
async function fill(site: Site, machines: readonly Machine[]): Promise<void> {
  shrink(machines)
  setOutage(site, true)
  site.ledger.goOn()
  await site.until(() => (machines.every(({ open }) => open?.disk.isFull) ? undefined : 'not full'))
  await pauseWriters(site)
}

/** Writes so many values to a shard at once. @returns 'done' or the error, for each */
async function burst(site: Site, machine: Machine, count: number, sizeBytes = 8000, shard = 0) {
  const outcomes: string[] = []
  machine.host.later(0, () => {
    const place = {
      shard: (machine.open as Engine).clusterShards[shard],
      tp: new Uint8Array(TP_BYTES),
    }
    const records = new RecordStore('k', () => place, [])
    for (let i = 0; i < count; i++) {
      records.put(PARTITION, `burst ${i}`, new Uint8Array(sizeBytes)).then(
        () => outcomes.push('done'),
        ({ code, message }: MetastoreError) => outcomes.push(`${code} ${message}`),
      )
    }
  })
  await site.until(() => (outcomes.length < count ? 'writes hang' : undefined))
  return outcomes
}

for (const nodes of [1, 3, 5]) {
  test(`a full cluster of ${nodes} serves reads, also after a power cut, and frees its disks`, () =>
    play({ nodes, shards: 3 }, async site => {
      await fill(site, site.members)
      for (const machine of site.members) {
        await expectAcknowledged(site, machine)
        machine.afflict([{ blow: 'power cut', during: 'open', step: 1, afterOpenMs: 0 }])
      }
      await expectOpen(site)
      for (const machine of site.members) await expectAcknowledged(site, machine)
      setOutage(site, false)
    }))
}

test('a burst that is larger than the disk of the only voter ends, and blocks nothing', () =>
  play({ nodes: 1 }, async site => {
    shrink(site.members)
    const outcomes = await burst(site, site.members[0], 60)
    assert.ok(outcomes.includes('done'))
    assert.match(outcomes[59], /^INDETERMINATE.*disk of the log is full/)
  }))

for (const nodes of [3, 5]) {
  const quorum = (nodes + 1) / 2

  test(`a leader of ${nodes} rejects writes while its quorum is full`, () =>
    play({ nodes }, async site => {
      await fill(site, site.members.slice(-quorum))
      assert.match((await burst(site, site.members[0], 1))[0], QUORUM_FULL)
      setOutage(site, false)
    }))

  test(`a leader of ${nodes} takes writes while a minority is full, unless others are down`, () =>
    play({ nodes }, async site => {
      const [leader, other] = site.members
      await fill(site, site.members.slice(quorum))
      assert.deepEqual(new Set(await burst(site, leader, 20)), new Set(['done']))
      other.stop('kill')
      await site.pass(1000)
      assert.match((await burst(site, leader, 1))[0], QUORUM_FULL)
      other.isSupervised = true
      other.start()
      setOutage(site, false)
    }))

  test(`rows in flight that the full quorum of ${nodes} cannot take are truncated`, () =>
    play({ nodes }, async site => {
      shrink(site.members.slice(-quorum))
      const outcomes = await burst(site, site.members[0], 60)
      assert.ok(outcomes.includes('done'))
      assert.match(outcomes[59], /^INDETERMINATE.*another leader has replaced it/)
    }))
}

test('a follower without room is not sent the same rows over and over', () =>
  play({ nodes: 3 }, async site => {
    const [leader, , full] = site.members
    await fill(site, [full])
    await burst(site, leader, 30)
    await site.pass(1000)
    const sentBytes = (): number => leader.open?.status().network?.bytesSent ?? Number.NaN
    const before = sentBytes()
    await site.pass(3000)
    assert.ok(sentBytes() - before < 30 * 8000, `${sentBytes() - before} bytes`)
    setOutage(site, false)
  }))

test('a node whose idle shard has cut its manifests opens after a crash', () =>
  play({ nodes: 1, shards: 2 }, async site => {
    const [machine] = site.members
    const { clusterNode, disk } = machine.open as Engine
    for (let tables = 0; tables < 2; tables++) {
      await burst(site, machine, 1, 100, 1)
      await site.call(machine, 'flush()', engine => engine.flush(1))
    }
    await site.call(machine, 'compact()', engine => engine.compact(1))
    assert.ok(disk.firstIndex(1) < disk.lastIndex(1))
    await site.call(machine, 'the cut', async () => clusterNode.node.cutManifests(1))
    assert.equal(disk.firstIndex(1), disk.lastIndex(1))
    // The segments with the older manifests must go.
    shrink(site.members)
    for (let bursts = 0; bursts < 12; bursts++) {
      await burst(site, machine, 4)
      await site.pass(1000)
    }
    machine.afflict([{ blow: 'kill', during: 'open', step: 1, afterOpenMs: 0 }])
    await expectOpen(site)
  }))

test('a cache that has filled the disk gives way to the log', () =>
  play({ nodes: 1, cacheBytesMax: 2 ** 32, memtableBytesMax: 65_536 }, async site => {
    const [{ volume, open }] = site.members
    const { cache } = (open as Engine).threads.tables
    site.ledger.goOn()
    await site.until(() => (cache.sizeBytes < 6 * SEGMENT_BYTES ? 'the cache is small' : undefined))
    await pauseWriters(site)
    await site.call(site.members[0], 'flush()', engine => engine.flush(undefined))
    await site.pass(1000)
    volume.sizeBytes = volume.usedBytes
    // This needs a larger file than the log has ever had.
    assert.deepEqual(await burst(site, site.members[0], 1, 2 * SEGMENT_BYTES), ['done'])
    assert.ok(cache.evictions > 0)
  }))

for (const nodes of [1, 3]) {
  test(`a full node of ${nodes} keeps its cache while the bucket is down`, () =>
    play({ nodes, cacheBytesMax: 2 ** 32 }, async site => {
      const { members } = site
      const { cache } = (members[0].open as Engine).threads.tables
      await burst(site, members[0], 20)
      await site.call(members[0], 'flush()', engine => engine.flush(undefined))
      await site.pass(1000)
      const { sizeBytes } = cache
      assert.ok(sizeBytes > 0)
      shrink(members.slice(0, 1))
      for (const { bucket } of members) bucket.setOutage('all')
      site.ledger.goOn()
      await site.until(() => (members[0].open?.disk.isFull ? undefined : 'not full'))
      await pauseWriters(site)
      // Long enough for a request to the bucket to use up its retries.
      await site.pass(60_000)
      assert.deepEqual([cache.sizeBytes, cache.evictions], [sizeBytes, 0])
      setOutage(site, false)
    }))
}
