/** Finds the public surface of a release, as the lines that losses.ts compares. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type * as Prometheus from 'prom-client'
import type * as Waymark from '../../../src/index.ts'
import { freePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { configLines } from './configs.ts'
import type { Release } from './release.ts'
import { typeLines } from './types.ts'

const TIMEOUT_MS = 120_000

export async function surfaceOf(release: Release): Promise<string[]> {
  const scratch = await temporaryDirectory()
  try {
    const sources = [...release.modules].map(
      ([name, file]) => [name, release.sourceOf(file)] as const,
    )
    const types = typeLines(release.checkout, new Map(sources), scratch)
    const lines = [
      ...types,
      ...(await exportLines(release)),
      ...(await configLines(release, types, scratch)),
      ...(await commandLines(release)),
      ...(await routeLines(release, scratch)),
      ...(await metricLines(release, scratch)),
      ...release
        .search(/\b(channel|tracingChannel)(?:<.*>)?\(\s*'(waymark[^']*)'/g)
        .map(([, kind, name]) => `channel ${name} ${kind}`),
    ]
    return [...new Set(lines)].sort()
  } finally {
    await rm(scratch, { recursive: true })
  }
}

/** What a program finds when it runs: the compiler does not tell a class from its type alone. */
async function exportLines(release: Release): Promise<string[]> {
  const { ERROR_CODES } = await release.load<typeof Waymark>('dist/index.js')
  const lines = ERROR_CODES.map(code => `error ${code}`)
  for (const [name, file] of release.modules) {
    lines.push(...Object.keys(await release.load<object>(file)).map(key => `export ${name} ${key}`))
  }
  return lines
}

async function commandLines(release: Release): Promise<string[]> {
  const lines = [...release.bins.keys()].map(name => `bin ${name}`)
  for (const file of new Set(release.bins.values())) {
    const args = [join(import.meta.dirname, 'print-commands.js'), release.compiled(file)]
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS })
    lines.push(...stdout.trimEnd().split('\n'))
  }
  return lines
}

/** Asks `waymark serve` for each text of the source that looks like a route. */
async function routeLines(release: Release, scratch: string): Promise<string[]> {
  const [port] = await freePorts(1)
  const config = join(scratch, 'node.json')
  const section = release.version === '0.1.0' ? 'health' : 'http'
  const fields = { dataDir: join(scratch, 'node'), objectStore: `file:${join(scratch, 'bucket')}` }
  await writeFile(config, JSON.stringify({ ...fields, [section]: { host: '127.0.0.1', port } }))
  const args = [release.compiled('dist/main/cli/waymark.js'), 'serve', '--config', config]
  const node = spawn(process.execPath, args, {
    stdio: ['ignore', 'ignore', 'inherit'],
    timeout: TIMEOUT_MS,
  })
  const ended = once(node, 'exit')
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${port}${path}`)
  try {
    while (!(await get('/healthz').catch(() => undefined))?.ok) {
      if (node.exitCode !== null || node.killed) throw new Error('/healthz never answered 200')
      await sleep(50)
    }
    const lines: string[] = []
    for (const path of new Set(release.search(/'(\/[a-z/-]*)'/g).map(([, path]) => path))) {
      const answer = await get(path)
      const body = await answer.text()
      if (!answer.ok) continue
      const [type] = (answer.headers.get('content-type') ?? '').split(';')
      const keys = type === 'application/json' ? Object.keys(JSON.parse(body)) : []
      lines.push(`route ${path} ${type}`, ...keys.map(key => `route ${path} .${key}`))
    }
    return lines
  } finally {
    node.kill('SIGKILL')
    await ended
  }
}

/** As a member of a cluster declares them: its text lacks the labels of what has not happened. */
async function metricLines(release: Release, scratch: string): Promise<string[]> {
  const { Metastore } = await release.load<typeof Waymark>('dist/index.js')
  if (!('metrics' in Metastore.prototype)) return []
  const client: typeof Prometheus = createRequire(release.compiled('dist/index.js'))('prom-client')
  const { registerMetric } = client.Registry.prototype
  const declared: { name: string; type: string; labelNames: string[] }[] = []
  client.Registry.prototype.registerMetric = function (metric) {
    declared.push(metric as never)
    registerMetric.call(this, metric)
  }
  try {
    const [port] = await freePorts(1)
    const listen = { host: '127.0.0.1', port }
    await using store = await Metastore.open({
      dataDir: join(scratch, 'member'),
      objectStore: `file:${join(scratch, 'bucket-of-member')}`,
      shards: 1,
      cluster: { nodeId: 1, listen, members: [{ nodeId: 1, ...listen }] },
    })
    const { Broker } = await release.load<typeof import('waymark-broker')>('broker/dist/index.js')
    await using broker = await Broker.start({ metastore: store })
    await broker.store.metrics()
    // Earlier releases have no metrics of the broker.
    await broker.metrics?.()
  } finally {
    client.Registry.prototype.registerMetric = registerMetric
  }
  return declared.flatMap(({ name, type, labelNames }) => [
    `metric ${name} ${type}`,
    ...labelNames.map(label => `metric ${name} {${label}}`),
  ])
}
