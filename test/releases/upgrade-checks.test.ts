/**
 * Goal: each command that the upgrade page advises finds its fault, and passes a cluster without it.
 * Method: the earlier release makes the slip, or does the same steps without it. This release then
 * runs the command from the page's table.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Metastore, MetastoreOptions } from '../../src/index.ts'
import { SILENT } from '../../src/main/base/logger.ts'
import { type Ended, ROOT, Shell } from '../main/cli/shell.ts'
import { drop, share } from '../store/shared-objects/site.ts'
import { freePorts } from '../support/free-ports.ts'
import { until } from '../support/until.ts'
import { MixedCluster, NODE_IDS, TOKEN } from './mixed-cluster.ts'
import {
  COMMAND,
  COMMITS,
  checkoutOf,
  type Release,
  releaseOf,
  thisRelease,
  type Version,
} from './release-builds.ts'
import { repeated } from './upgrade-under-load.ts'

const PAGE = await readFile(join(ROOT, 'docs/run/upgrade.md'), 'utf8')
const SHARING = { sharedObjects: true, workers: 1, garbageDelayMs: 0, garbageIntervalMs: null }
const present = await thisRelease()

interface Scene {
  readonly old: Release
  /** The earlier release's command, for a script. */
  readonly oldCommand: string
  readonly shell: Shell
  readonly hasFault: boolean
  /** Also writes the options to NAME.json. All names share one bucket. */
  configure(name: string, more?: Partial<MetastoreOptions>): Promise<MetastoreOptions>
  /** Runs the page's command. */
  check(flags: string, oldId?: string): Promise<Ended>
}

/** @param row a text in the row of the page that has the command */
function testCheck(
  version: Version,
  row: string,
  slip: string,
  run: (scene: Scene) => Promise<void>,
): void {
  for (const hasFault of [true, false]) {
    test(`${version}, ${hasFault ? 'with' : 'without'} the slip: ${slip}`, async t => {
      const line = PAGE.split('\n').find(one => one.includes(row)) ?? ''
      const [, command] = /\| .*\| .*?`(waymark .+?)`/.exec(line) ?? assert.fail(`no check: ${row}`)
      const old = await releaseOf(COMMITS[version])
      if (old === undefined) return t.skip(`the checkout lacks the commit of ${version}`)
      await using shell = await Shell.open()
      shell.env.WAYMARK_TOKEN = TOKEN
      await run({
        ...{ old, shell, hasFault },
        oldCommand: `'${process.execPath}' '${await checkoutOf(COMMITS[version])}/${COMMAND}'`,
        async configure(name, more) {
          const place = { dataDir: shell.path(name), objectStore: `file:${shell.path('bucket')}` }
          const options = { ...SHARING, ...place, ...more }
          await writeFile(shell.path(`${name}.json`), JSON.stringify(options))
          return { ...options, logger: SILENT }
        },
        check: (flags, oldId = '') => shell.run(`${command.replace('OLD_ID', oldId)} ${flags}`),
      })
    })
  }
}

/** Runs a store, and shuts it down gracefully. @returns its cluster's id */
async function withStore(
  opening: Promise<Metastore>,
  use: (store: Metastore) => Promise<unknown> = async () => {},
): Promise<string> {
  await using store = await opening
  await use(store)
  return store.clusterId
}

async function startMembers({ old }: Scene): Promise<MixedCluster> {
  const cluster = await MixedCluster.start([old, old, old], { ...SHARING, logger: SILENT })
  for (const node of cluster.nodes.values()) {
    await until('objects can be shared', async () => (await node.status()).dataFormat === 5)
  }
  await repeated(() => share(cluster.node(1)))
  return cluster
}

/** @returns the copy's URL */
function copyBucket({ directory }: MixedCluster): string {
  execFileSync('cp', ['-a', join(directory, 'bucket'), join(directory, 'copy')])
  return `file:${join(directory, 'copy')}`
}

async function expectValidation(scene: Scene, admin: string, objectId: string): Promise<void> {
  const { code, out, err } = await scene.check(`--admin ${admin}`)
  assert.deepEqual(
    [code, out.includes(objectId)],
    scene.hasFault ? [5, true] : [0, false],
    out + err,
  )
}

async function upgradeAndValidate(
  scene: Scene,
  cluster: MixedCluster,
  objectId: string,
): Promise<void> {
  for (const nodeId of NODE_IDS) {
    await cluster.run(nodeId, present)
    await until(async () => (await cluster.overview(nodeId, present)).health === 'healthy')
  }
  await expectValidation(scene, cluster.adminOf(1), objectId)
}

async function expectRetirement(scene: Scene, oldId: string): Promise<void> {
  const { code, out, err } = await scene.check('-c new.json', oldId)
  if (scene.hasFault) assert.match(`${code} ${err}`, /^[1-9].* writes?, .*--force/)
  else assert.deepEqual([code, out, err], [0, `Would retire cluster ${oldId}.\n`, ''])
}

testCheck('0.11.0', 'You retire the source', 'a source takes later writes', async scene => {
  const { Metastore } = scene.old
  const source = await scene.configure('source', { shards: 2 })
  const clusterId = await withStore(Metastore.open(source), share)
  await withStore(Metastore.restore({ ...(await scene.configure('new')), from: { clusterId } }))
  await withStore(Metastore.open(source), scene.hasFault ? share : undefined)
  await expectRetirement(scene, clusterId)
})

const COPIES = 'different, outdated or partial copies'

testCheck('0.11.0', COPIES, 'a broker uses another copy of the bucket', async scene => {
  await using cluster = await startMembers(scene)
  const { objectStore } = cluster
  if (scene.hasFault) {
    await Promise.all(NODE_IDS.map(nodeId => cluster.stop(nodeId)))
    const copy = copyBucket(cluster)
    for (const nodeId of NODE_IDS) await cluster.run(nodeId, scene.old)
    cluster.objectStore = copy
  }
  const broker = await cluster.stateless(scene.old)
  const objectId = await repeated(() => share(broker))
  await broker.close()
  cluster.objectStore = objectStore
  await upgradeAndValidate(scene, cluster, objectId)
})

testCheck('0.11.0', COPIES, 'the members move to a copy that lacks an object', async scene => {
  await using cluster = await startMembers(scene)
  const stop = (): Promise<unknown> => Promise.all(NODE_IDS.map(nodeId => cluster.stop(nodeId)))
  const objectId = await repeated(() => share(cluster.node(1)))
  await stop()
  cluster.objectStore = copyBucket(cluster)
  // A copy of a running bucket lacks the objects that came after its pass over their folder.
  if (scene.hasFault) await rm(join(cluster.directory, 'copy/object', objectId))
  for (const nodeId of NODE_IDS) await cluster.run(nodeId, scene.old)
  await upgradeAndValidate(scene, cluster, objectId)
})

testCheck('0.11.0', 'at new addresses', 'nodes move without their volumes', async scene => {
  const run = async (volumes: string, use: (store: Metastore) => Promise<unknown>) => {
    const ports = await freePorts(NODE_IDS.length)
    const members = NODE_IDS.map((nodeId, i) => ({ nodeId, host: '127.0.0.1', port: ports[i] }))
    const stores: Metastore[] = []
    try {
      for (const { nodeId, ...listen } of members) {
        const more = { shards: 2, cluster: { nodeId, listen, members } }
        stores.push(await scene.old.Metastore.open(await scene.configure(volumes + nodeId, more)))
      }
      await use(stores[0])
    } finally {
      await Promise.all(stores.map(store => store.close()))
    }
    return stores[0].clusterId
  }
  const write = (store: Metastore) => repeated(() => store.flush())
  const ids = [await run('old', write)]
  if (scene.hasFault) ids.push(await run('empty', write))
  const { code, out } = await scene.check('-c old1.json')
  assert.deepEqual([code, out.match(/^[\da-f-]{36}/gm)?.sort()], [0, ids.sort()], out)
})

testCheck('0.10.0', 'You loaded the dump', "a retired drill's dump is loaded", async scene => {
  const { old, oldCommand, shell } = scene
  const [source, drill] = [
    await scene.configure('source', { shards: 2 }),
    await scene.configure('drill'),
  ]
  const loaded = await scene.configure('loaded', { clusterId: randomUUID() })
  let objectId = ''
  const clusterId = await withStore(old.Metastore.open(source), async store => {
    objectId = await share(store)
    await store.flush()
  })
  const drillId = await withStore(old.Metastore.restore({ ...drill, from: { clusterId } }))
  await shell.out(`${oldCommand} dump --cluster ${drillId} -c source.json > dump`)
  if (scene.hasFault) {
    await old.Metastore.retire(source, drillId)
    await withStore(old.Metastore.open({ ...source, clusterId }), store =>
      until(async () => {
        await store.collectGarbage()
        return (await shell.out("find bucket -type f -path '*/retired*'")) === ''
      }),
    )
  }
  await shell.out(`${oldCommand} load dump -c loaded.json`)
  await withStore(old.Metastore.open(loaded), async store => {
    await drop(store, 0, 1)
    await store.collectGarbage()
  })
  await withStore(present.Metastore.open(loaded))
  await withStore(present.Metastore.open({ ...source, clusterId }), async store => {
    const { port } = await present.serveAdmin(store, { port: 0, token: TOKEN })
    await expectValidation(scene, `127.0.0.1:${port}`, objectId)
  })
})

for (const slip of ['is killed', 'runs again']) {
  testCheck('0.10.0', "A split's source", `a split's source ${slip}`, async scene => {
    const { old, oldCommand, shell, hasFault } = scene
    const source = await scene.configure('source', { shards: 2 })
    await scene.configure('new', { clusterId: randomUUID() })
    const clusterId = await withStore(old.Metastore.open(source), async store => {
      await share(store)
      await store.flush()
      await share(store)
      await store.close({ abrupt: hasFault && slip === 'is killed' })
    })
    await shell.out(
      `${oldCommand} dump --cluster ${clusterId} -c new.json | ${oldCommand} load - --split 2 -c new.json`,
    )
    if (hasFault && slip === 'runs again') {
      await withStore(old.Metastore.open({ ...source, clusterId }), share)
    }
    await withStore(present.Metastore.open({ ...source, clusterId }))
    await expectRetirement(scene, clusterId)
  })
}
