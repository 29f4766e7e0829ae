/**
 * Goal: in Kubernetes a restore runs where no probe can end it, only on request, and only once.
 * Method: the command of the init container, with a `waymark` that prints what it is asked.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

test('the init container restores when it is asked to, and dataDir has no cluster', async context => {
  const root = await temporaryDirectory()
  context.after(() => rm(root, { recursive: true }))
  const text = await readFile(
    join(import.meta.dirname, '../../../../deploy/kubernetes.yaml'),
    'utf8',
  )
  const [{ data }, , , set] = parseAllDocuments(text).map(one => one.toJS())
  const { containers, initContainers } = set.spec.template.spec
  const [{ command, env, volumeMounts }] = initContainers
  assert.deepEqual(volumeMounts, containers[0].volumeMounts)

  const dataDir = join(root, parse(data['waymark.yaml']).dataDir)
  for (const path of [dataDir, join(root, 'etc/waymark')]) await mkdir(path, { recursive: true })
  await writeFile(join(root, 'etc/waymark/waymark-0'), data['waymark-0'])
  await writeFile(join(root, 'waymark'), '#!/bin/sh\necho "$1 node $NODE_ID"', { mode: 0o700 })
  const script = command[2].replace(/\/(etc|var\/lib)\/waymark/g, `${root}$&`)
  const run = (RESTORE: string): string => {
    const env = { RESTORE, HOSTNAME: 'waymark-0', PATH: `${root}:${process.env.PATH}` }
    return String(execFileSync('sh', ['-c', script], { env, timeout: 60_000 })).trim()
  }
  assert.equal(run(env.find(({ name }: { name: string }) => name === 'RESTORE').value), '')
  assert.equal(run('yes'), 'restore node 1')
  await writeFile(join(dataDir, 'cluster.json'), '')
  assert.equal(run('yes'), '')
})
