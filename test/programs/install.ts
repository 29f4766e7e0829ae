/**
 * Goal: each way to install in the manual works, outside the checkout.
 * Method: commits a copy of this checkout, installs from it with npm and pnpm, and runs the programs
 * of the READMEs and both commands. The projects have no lock file, so they get what the registry
 * has today. That takes minutes, so `npm test` leaves it out: `npm run dev -- test:install`.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { Kafka, logLevel } from 'kafkajs'
import { MockS3 } from '../s3/mock-s3.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { commitCopy } from './commit-copy.ts'
import { brokenLinksIn } from './docs/links.ts'
import { programOf, snippetsOf } from './docs/snippets.ts'

const TIMEOUT_MS = 600_000
const QUIET = ['--no-audit', '--no-fund']
const PNPM = 'pnpm@10.34.10'
const S3_CLIENT = '@aws-sdk/client-s3'
/** Neither the version of the lock file nor the newest. */
const OTHER_SDK = '3.1182.0'

const root = join(import.meta.dirname, '../../..')
const manifestOf = (folder: string) =>
  JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
const { version } = manifestOf('.')
const kafkajs = `kafkajs@${manifestOf('broker').devDependencies.kafkajs}`
/** A user's shell: `npm run` adds its settings, and the commands of this checkout to PATH. */
const env = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^npm_(package|lifecycle|command|config_(local_|global_)?prefix)/.test(name),
    ),
  ),
  PATH: process.env.PATH?.replace(/[^:]*node_modules\/\.bin:/g, ''),
}

const directory = await temporaryDirectory()
const checkout = join(directory, 'waymark')
const tarballOf = (name: string): string => join(checkout, `${name}-${version}.tgz`)

async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  // pnpm exits with 0 when it is ended, so the option `timeout` would look like a success.
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  return (await promisify(execFile)(command, args, { cwd, env, signal })).stdout
}

async function makeCheckout(): Promise<void> {
  await commitCopy(checkout)
  await run(checkout, 'npm', 'ci', '--prefer-offline', ...QUIET)
  await run(directory, 'npm', 'install', '--prefix', 'tools', ...QUIET, PNPM)
}

async function emptyProject(name: string): Promise<string> {
  const folder = join(directory, name)
  await mkdir(folder)
  await writeFile(join(folder, 'package.json'), '{ "private": true }')
  return folder
}

/** @returns the folder of a new project that has these packages and kafkajs */
async function project(name: string, ...packages: string[]): Promise<string> {
  const folder = await emptyProject(name)
  await run(folder, 'npm', 'install', '--engine-strict', ...QUIET, ...packages, kafkajs)
  return folder
}

function pnpmAdd(cwd: string, ...packages: string[]): Promise<string> {
  const pnpm = join(directory, 'tools/node_modules/.bin/pnpm')
  const store = `--store-dir=${join(directory, 'pnpm-store')}`
  return run(cwd, pnpm, 'add', store, ...packages, kafkajs)
}

/** The names of the packages in npm's lock file, once for each copy. */
function lockedIn(folder: string): string[] {
  const { packages } = JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8'))
  return Object.keys(packages).map(path => path.replace(/.*node_modules\//, ''))
}

/** But for `buffer`, which only browsers load: lib-storage pins an old version of it. */
function twiceIn(folder: string): string[] {
  return lockedIn(folder).filter((name, i, all) => name !== 'buffer' && all.indexOf(name) < i)
}

/** Runs the program of a README, with the broker imported from `brokerName`. */
async function assertReadmeRuns(cwd: string, page: string, brokerName: string): Promise<void> {
  const snippets = snippetsOf(readFileSync(join(root, page), 'utf8'))
  const program = programOf(snippets).replace(/'waymark[/-]broker'/, `'${brokerName}'`)
  const printed = snippets.filter(({ language, isRun }) => language === 'text' && isRun)
  await writeFile(join(cwd, 'readme.mjs'), program)
  assert.equal(
    await run(cwd, process.execPath, 'readme.mjs'),
    printed.map(({ code }) => code).join(''),
  )
}

/** Starts the broker's command, and produces a message. */
async function assertBrokerServes(cwd: string, command: string, ...args: string[]): Promise<void> {
  const flags = ['--port', '0', '--data-dir', join(directory, `data-${crypto.randomUUID()}`)]
  // In a process group of its own, since npx puts a shell between itself and the broker.
  const child = spawn(command, [...args, ...flags], { cwd, env, detached: true })
  const closed = once(child, 'close')
  const lines: string[] = []
  try {
    for await (const line of createInterface({ input: child.stderr })) {
      lines.push(line)
      const [, address] = /listens on (\S+)\. /.exec(line) ?? []
      if (address === undefined) continue
      const producer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).producer()
      await producer.connect()
      const [sent] = await producer.send({ topic: 'test', messages: [{ value: 'hello' }] })
      await producer.disconnect()
      assert.equal(sent.baseOffset, '0')
      return
    }
    assert.fail(`the broker did not listen:\n${lines.join('\n')}`)
  } finally {
    if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    child.stdout.resume()
    child.stderr.resume()
    await closed
  }
}

async function assertS3Works(cwd: string): Promise<void> {
  const mock = await MockS3.listen()
  const options = { dataDir: 'on-s3', objectStore: 's3://bucket', s3: mock.options, shards: 1 }
  const program = `import { Metastore } from 'waymark'
    await (await Metastore.open(${JSON.stringify(options)})).close()`
  try {
    await run(cwd, process.execPath, '--input-type=module', '--eval', program)
    assert.ok([...mock.objects.keys()].some(key => key.endsWith('/cluster.json')))
  } finally {
    await mock.close()
  }
}

async function assertAllWorks(folder: string): Promise<void> {
  await assertReadmeRuns(folder, 'README.md', 'waymark/broker')
  await assertReadmeRuns(folder, 'broker/README.md', 'waymark/broker')
  await assertS3Works(folder)
  await assertBrokerServes(folder, 'npx', '--no', '--', 'waymark-broker')
  await run(folder, 'npx', '--no', '--', 'waymark', 'init')
  await run(folder, 'npx', '--no', '--', 'waymark', 'serve', '--check')
  assert.deepEqual(brokenLinksIn(join(folder, 'node_modules/waymark')), [])
  assert.ok(!existsSync(join(folder, 'node_modules/waymark/docs/run/benchmarks.html')))
}

const options = { timeout: 2 * TIMEOUT_MS }

// Side by side, because both often wait for the registry. A git URL ignores the builds of the first.
describe('the installs', { concurrency: 2 }, () => {
  before(makeCheckout)
  after(() => rm(directory, { recursive: true }))

  describe('from the checkout', { concurrency: 1 }, () => {
    test('in a checkout, npx waymark-broker runs what npm ci has built', options, async () => {
      const builtAt = async (): Promise<number> =>
        (await stat(join(checkout, 'dist/index.js'))).mtimeMs
      const first = await builtAt()
      await assertBrokerServes(checkout, 'npx', '--no', '--', 'waymark-broker')
      assert.equal(await builtAt(), first)
    })

    test('from tarballs', options, async t => {
      await run(checkout, 'npm', 'pack')
      await run(checkout, 'npm', 'pack', '--workspace', 'waymark-broker')
      assert.equal(await run(checkout, 'git', 'diff', '--name-only'), '')

      await t.test('the commands of the checkout still start, after these builds', async () => {
        for (const command of ['waymark', 'waymark-broker']) {
          assert.ok(
            (await run(checkout, 'npx', '--no', '--', command, '--version')).includes(version),
          )
        }
      })

      await t.test(
        'waymark alone, which brings the AWS SDK, and no package that it loads twice',
        async () => {
          const folder = await project('alone', tarballOf('waymark'))
          await assertAllWorks(folder)
          assert.ok(lockedIn(folder).includes(S3_CLIENT))
          assert.deepEqual(twiceIn(folder), [])
        },
      )

      await t.test("beside the project's own version of the AWS SDK, which it shares", async () => {
        const folder = await project('own-sdk', tarballOf('waymark'), `${S3_CLIENT}@${OTHER_SDK}`)
        await assertS3Works(folder)
        assert.deepEqual(twiceIn(folder), [])
      })

      await t.test('with an override of the AWS SDK', async () => {
        const overrides = { [S3_CLIENT]: OTHER_SDK }
        const folder = await emptyProject('override')
        await writeFile(join(folder, 'package.json'), JSON.stringify({ overrides }))
        await run(folder, 'npm', 'install', ...QUIET, tarballOf('waymark'))
        await assertS3Works(folder)
        const installed = await run(
          folder,
          'node',
          '-p',
          `require('${S3_CLIENT}/package.json').version`,
        )
        assert.deepEqual([installed.trim(), twiceIn(folder)], [OTHER_SDK, []])
      })

      await t.test('with pnpm', async () => {
        const folder = await emptyProject('pnpm')
        await pnpmAdd(folder, tarballOf('waymark'))
        await assertAllWorks(folder)
      })

      await t.test('with waymark-broker, which has the same command', async () => {
        const folder = await project('both', tarballOf('waymark'), tarballOf('waymark-broker'))
        await assertAllWorks(folder)
        await assertReadmeRuns(folder, 'broker/README.md', 'waymark-broker')
        const home = join(folder, 'node_modules/waymark-broker')
        await assertBrokerServes(folder, process.execPath, join(home, 'dist/cli.js'))
        assert.deepEqual(brokenLinksIn(home), [])
      })

      await t.test('for the whole system', async () => {
        const prefix = join(directory, 'system')
        const install = ['install', '--global', '--prefix', prefix, ...QUIET]
        await run(directory, 'npm', ...install, tarballOf('waymark'))
        assert.ok(
          (await run(directory, join(prefix, 'bin/waymark'), '--version')).includes(version),
        )
        await assertBrokerServes(directory, join(prefix, 'bin/waymark-broker'))
      })
    })
  })

  describe('from its commit', { concurrency: 1 }, () => {
    test(
      "a checkout without its lock file gets one copy of the AWS SDK's core",
      options,
      async () => {
        const folder = await emptyProject('unlocked')
        for (const manifest of ['package.json', 'broker/package.json']) {
          await cp(join(root, manifest), join(folder, manifest))
        }
        await run(folder, 'npm', 'install', '--package-lock-only', '--ignore-scripts', ...QUIET)
        assert.equal(lockedIn(folder).filter(name => name === '@smithy/core').length, 1)
      },
    )

    test('from a git URL with pnpm, once its advice is followed', options, async () => {
      const [folder, url] = [await emptyProject('git-pnpm'), `git+file://${checkout}`]
      const refusal = await pnpmAdd(folder, url).then(assert.fail, ({ stdout }) => stdout)
      const [advice] = /^onlyBuiltDependencies:\n.*/m.exec(refusal) ?? assert.fail(refusal)
      await writeFile(join(folder, 'pnpm-workspace.yaml'), advice)
      await pnpmAdd(folder, url)
      await assertAllWorks(folder)
    })

    test('from a git URL', options, async () => {
      await assertAllWorks(await project('git', `git+file://${checkout}`))
    })
  })
})
