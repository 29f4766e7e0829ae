/**
 * `npm run dev -- test:runners`: packs both packages, installs them in an empty folder with Vitest
 * and Jest, and runs the same tests with both, under real timers and under their fake ones. They
 * also run the examples of docs/broker/testing.md, and Jest the tests of commonjs-tests.ts. They are
 * no dependencies of the project, because they would double the time of `npm ci`.
 */
import { execFile } from 'node:child_process'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { batchBytes } from '../../broker/test/batches.ts'
import { COMPRESSED } from '../../broker/test/compressors.ts'
import { putFiles, readPacked } from '../releases/stores.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMONJS_PACKAGES, commonJsFiles } from './commonjs-tests.ts'
import { snippetsOf } from './docs/snippets.ts'

const RUNNERS = ['vitest@4.1.12', 'jest@30.5.2']
const CLIENT = 'kafkajs@2.2.4'
const TIMEOUT_MS = 120_000
const STORE_TEST = `
  import { Metastore } from 'waymark'

  test('a store keeps records', async () => {
    const dataDir = 'data-' + crypto.randomUUID()
    const store = await Metastore.open({ dataDir, objectStore: 'memory:' + dataDir, shards: 1 })
    const tp = { topicId: crypto.randomUUID(), partition: 0 }
    const notes = store.records('notes')
    const options = { signal: new AbortController().signal }
    for (let i = 0; i < 100; i++) await notes.put(tp, 'day ' + i, Buffer.from('tea'), options)
    await store.flush()
    expect(String(Buffer.from(await notes.get(tp, 'day 7')))).toBe('tea')
    await store.close()
  }, 60_000)
`
/** In hex, each behind its length. */
const BATCHES = [COMPRESSED.lz4, COMPRESSED.snappy].map(codec => {
  const bytes = batchBytes({ values: ['tea'.repeat(20)], timestamps: [Date.now()], codec })
  return bytes.length.toString(16).padStart(8, '0') + bytes.toString('hex')
})
/** A plain socket is its client: those of Kafka libraries need real timers themselves. */
const BROKER_TEST = `
  import { once } from 'node:events'
  import { connect } from 'node:net'
  import { Broker } from 'waymark-broker'

  test('a broker creates a topic, ends a fetch that waits, and decodes batches', async () => {
    const broker = await Broker.start()
    const [host, port] = broker.address.split(':')
    const socket = connect(Number(port), host)
    const ask = async (...hex) => {
      const request = Buffer.from(hex.join('').replaceAll(' ', ''), 'hex')
      socket.write(Buffer.concat([Buffer.of(0, 0, 0, request.length), request]))
      return (await once(socket, 'data'))[0].toString('hex')
    }
    const topic = '0003 746561'
    // Metadata 1, of the topic "tea". Its answer has no error and one partition.
    expect(await ask('0003 0001 00000001 ffff 00000001', topic)).toMatch(/000000037465610000000001/)
    // Fetch 4, which waits 50 ms for a byte. Its answer has no error for partition 0.
    const limits = 'ffffffff 00000032 00000001 00100000 00'
    const partition = '00000001 00000000 0000000000000000 00100000'
    const fetched = await ask('0001 0004 00000002 ffff', limits, '00000001', topic, partition)
    expect(fetched).toMatch(/74656100000001000000000000/)
    // Produce 3, of LZ4 and of snappy. Their loops in WebAssembly begin by growing their memory.
    const { grow } = WebAssembly.Memory.prototype
    let hasGrown = false
    WebAssembly.Memory.prototype.grow = function (pages) {
      hasGrown = true
      return grow.call(this, pages)
    }
    for (const batch of ${JSON.stringify(BATCHES)}) {
      const head = '0000 0003 00000003 ffff ffff ffff 00007530 00000001'
      await ask(head, topic, '00000001 00000000', batch)
    }
    const values = (await broker.records('tea')).map(({ value }) => String(value))
    expect([hasGrown, ...values]).toEqual([true, 'tea'.repeat(20), 'tea'.repeat(20)])
    socket.destroy()
    await broker.close()
  }, 60_000)

  test('the calls for tests wait, hold and time out', async () => {
    const topics = { tea: { records: [{ value: new Uint8Array([7]), timestamp: new Date(5) }] } }
    const broker = await Broker.start({ topics })
    const both = broker.records('tea', { count: 2 })
    await broker.produce('tea', [{ value: 'a', headers: new Map([['from', 'test']]) }])
    const [first, second] = await both
    expect([first.value[0], first.timestamp, String(second.headers.from)]).toEqual([7, 5, 'test'])
    await expect(broker.consumed('g', 'tea', { timeoutMs: 20 })).rejects.toThrow(/nothing of 2/)

    const held = broker.fault({ api: 'ApiVersions', delayMs: 20 })
    const [host, port] = broker.address.split(':')
    const socket = connect(Number(port), host)
    socket.write(Buffer.from('0000000a0012000000000001ffff', 'hex'))
    await Promise.all([held.done, once(socket, 'data')])
    socket.destroy()

    await broker.advanceTime(8 * 86_400_000)
    expect(await broker.records('tea')).toEqual([])
    await broker.close()
  }, 60_000)

  test('a broker compacts in its thread', async () => {
    const records = ['1', '2'].map(value => ({ key: 'a', value: value.padEnd(100_000) }))
    const topics = { tea: { configs: { 'cleanup.policy': 'compact' }, records } }
    const broker = await Broker.start({ topics })
    await broker.advanceTime(0)
    expect((await broker.records('tea')).map(({ offset }) => offset)).toEqual([1])
    await broker.close()
  }, 60_000)
`
const FAKE_TIMERS = `
  const runner = globalThis.vi ?? import.meta.jest
  beforeEach(() => void runner.useFakeTimers())
`
/** Settings that fake the timers before a test file is imported. */
const EARLY = {
  vitest: ['--config', 'early.config.mjs', 'real'],
  jest: ['--config', '{"fakeTimers":{"enableGlobally":true}}', 'required'],
}
const FILES = {
  'package.json': '{}',
  'real.test.mjs': STORE_TEST + BROKER_TEST,
  'fake.test.mjs': STORE_TEST + BROKER_TEST + FAKE_TIMERS,
  'early.config.mjs': "export default { test: { setupFiles: ['./early.mjs'] } }",
  'early.mjs': 'vi.useFakeTimers()',
}

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../../..')
const cwd = await temporaryDirectory()

async function saveFiles(folder: string, files: Record<string, string>): Promise<void> {
  await mkdir(join(cwd, folder), { recursive: true })
  for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, folder, name), text)
}

async function run(folder: string, name: string, args: string[], flags = ''): Promise<void> {
  const env = { ...process.env, NODE_OPTIONS: flags }
  const options = { cwd: join(cwd, folder), env, timeout: TIMEOUT_MS }
  await execute(join(cwd, 'node_modules/.bin', name), args, options)
  console.log(`${folder}: ${[name, ...args].join(' ')}: the tests of the packed packages pass`)
}

/** Runs the files of a section of the page with its command, after the one change that it names. */
async function runExamples(title: string, runner: string, module: string): Promise<void> {
  const page = await readFile(join(root, 'docs/broker/testing.md'), 'utf8')
  const snippets = snippetsOf(page.split(`## ${title}\n`)[1].split('\n## ')[0])
  const folder = `${title} with ${runner}`.replaceAll(' ', '-')
  await saveFiles(folder, { 'package.json': '{}' })
  for (const { file, code } of snippets) {
    if (file) await saveFiles(folder, { [file]: code.replace("'node:test'", `'${module}'`) })
  }
  const commands = snippets.map(({ code }) => code).join('')
  const [, flags, args] =
    new RegExp(`(?:NODE_OPTIONS=(.*) )?npx ${runner} (.*)`).exec(commands) ?? []
  await run(folder, runner, args.split(' '), flags)
}

try {
  const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', cwd]
  const { stdout } = await execute('npm', [...pack, '.', './broker'], { cwd: root })
  const archives = stdout
    .trim()
    .split('\n')
    .map(name => `./${name}`)
  await saveFiles('.', { 'package.json': '{ "private": true }' })
  const packages = [...archives, ...RUNNERS, ...COMMONJS_PACKAGES, CLIENT]
  await execute('npm', ['install', '--no-audit', '--no-fund', ...packages], { cwd })

  await saveFiles('commonjs', { 'package.json': '{}', ...commonJsFiles(STORE_TEST + BROKER_TEST) })
  await putFiles(join(cwd, 'commonjs/old'), readPacked('0.1.0', 'level').files)
  await run('commonjs', 'jest', ['--preset', 'ts-jest'])
  await run('commonjs', 'jest', EARLY.jest)

  await saveFiles('modules', FILES)
  await run('modules', 'vitest', ['run', '--globals'])
  await run('modules', 'vitest', ['run', '--globals', ...EARLY.vitest])
  await run('modules', 'jest', [], '--experimental-vm-modules')
  for (const title of ['An example', 'One broker for all test files']) {
    await runExamples(title, 'vitest', 'vitest')
    await runExamples(title, 'jest', '@jest/globals')
  }
} finally {
  await rm(cwd, { recursive: true })
}
