/**
 * Goal: a bucket moves as docs/run/buckets.md describes it, and a forgotten second pass is refused.
 * Method: three embedded nodes on a directory, and the page's own commands.
 * @slow
 */
import assert from 'node:assert/strict'
import { cp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { serveAdmin } from '../../../src/index.ts'
import { snippetsOf } from '../../programs/docs/snippets.ts'
import { addObject, NODES, SlipSite } from '../../store/cluster/slip-site.ts'
import { ROOT, Shell, TOKEN } from './shell.ts'

test('a bucket moves as the manual says, also after a copy that was outdated', async t => {
  const page = await readFile(join(ROOT, 'docs/run/buckets.md'), 'utf8')
  const [{ code }] = snippetsOf(page.slice(page.indexOf('## Move a bucket')))
  const [copy, ...checks] = code.trim().split('\n')
  const shell = await Shell.open()
  const site = await SlipSite.start(t, { objectStore: `file:${shell.path('bucket')}` })
  t.after(() => shell[Symbol.asyncDispose]())
  const moved = { objectStore: `file:${shell.path('new-bucket')}` }
  await addObject(site.cluster.node(1))
  await site.cluster.node(1).flush()
  await shell.out(copy)
  const key = await addObject(site.cluster.node(1))
  await site.settled()
  await site.stop(NODES)
  for (const id of NODES) {
    await assert.rejects(site.open([id], moved), { code: 'CONFLICT', message: new RegExp(key) })
  }

  await shell.out(copy)
  await site.open(NODES, moved)
  const { port } = await serveAdmin(site.cluster.node(1), { port: 0, token: TOKEN })
  const config = { metastore: { dataDir: 'data', ...moved }, admin: { port, token: TOKEN } }
  await writeFile(shell.path('broker.yaml'), JSON.stringify(config))
  const checked = await shell.out(checks.join('\n'))
  assert.match(checked, /is healthy[\s\S]*Checked 2 extents in 2 partitions: 0 problems/)

  await rm(shell.path(`new-bucket/${key}`))
  const { code: exitCode, out } = await shell.run(checks[1])
  assert.deepEqual([exitCode, out.includes(key.slice('object/'.length))], [5, true])
  await cp(shell.path(`bucket/${key}`), shell.path(`new-bucket/${key}`))
  await rm(shell.path('bucket'), { recursive: true })
  await addObject(site.cluster.node(2))
  await site.cluster.node(2).flush()
  assert.match(await shell.out(checks[1]), /Checked 3 extents in 3 partitions: 0 problems/)
  assert.deepEqual([site.failures, site.warnings], [[], []])
})
