/**
 * Goal: every program and command in the documentation does what its page says.
 * Method: each page has a directory with the package installed. Its commands run there in their
 * order, and then its program. What they print must be the `text` blocks behind them. Marks in the
 * pages tell what is left out (snippets.ts).
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { promisify } from 'node:util'
import { ConfigFile } from '../../../src/main/cli/config.ts'
import { freePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { pagesIn } from './links.ts'
import { programOf, type Snippet, snippetsOf } from './snippets.ts'

const TIMEOUT_MS = 60_000

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../../../..')
const build = join(root, '.build')
const pages = new Map(
  ['README.md', 'broker/README.md', ...pagesBelow('docs')].map(page => [
    page,
    snippetsOf(readFileSync(join(root, page), 'utf8')),
  ]),
)

function pagesBelow(folder: string): string[] {
  return pagesIn(join(root, folder)).map(name => `${folder}/${name}`)
}

/** Where npm would put it: the compiled files of this test run, and what pages use with them. */
async function install(directory: string): Promise<void> {
  const modules = join(directory, 'node_modules')
  await mkdir(join(modules, '@opentelemetry'), { recursive: true })
  // As after the README's install, there is no package waymark-broker.
  await symlink(join(build, 'node_modules/waymark'), join(modules, 'waymark'))
  for (const name of ['kafkajs', '@opentelemetry/api']) {
    await symlink(join(root, 'node_modules', name), join(modules, name))
  }
}

/** Runs the commands of a page, and then its program. */
async function runPage(snippets: readonly Snippet[], directory: string): Promise<void> {
  // Two test runs on one machine must not meet at the ports of the pages, 4100 and up.
  const [port] = await freePorts(1)
  const save = (file: string, code: string): Promise<void> => {
    const ownPorts = code.replace(/\b410(\d)\b/g, (_, digit) => `${port + Number(digit)}`)
    return writeFile(join(directory, file), ownPorts)
  }
  // With NODE_TEST_CONTEXT, `node --test` would run nothing.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
  const print = async (program: string, ...args: string[]): Promise<string> => {
    return (await execute(program, args, { cwd: directory, env, timeout: TIMEOUT_MS })).stdout
  }
  /** What the last command printed; undefined: the text blocks that follow are the program's. */
  let printed: string | undefined
  let expected = ''
  for (const { language, code, file, isRun } of snippets) {
    if (!isRun) continue
    if (file !== undefined) await save(file, code)
    else if (language === 'js') printed = undefined
    else if (language === 'sh') printed = await print('bash', '-e', '-c', code)
    else if (language === 'text' && printed !== undefined) assert.equal(printed, code)
    else if (language === 'text') expected += code
  }
  const program = programOf(snippets)
  if (program === '') return
  await save('page.mjs', program)
  assert.equal(await print(process.execPath, 'page.mjs'), expected)
}

for (const [page, snippets] of pages) {
  if (!snippets.some(({ language, isRun }) => isRun && ['js', 'sh'].includes(language))) continue
  test(`${page} does what it says`, async () => {
    const directory = await temporaryDirectory()
    try {
      await install(directory)
      await runPage(snippets, directory)
    } finally {
      await rm(directory, { recursive: true })
    }
  })
}

test('waymark serve takes the config file in docs/run/cluster.md', async () => {
  const directory = await temporaryDirectory()
  try {
    const page = pages.get('docs/run/cluster.md')
    const config = page?.find(({ language }) => language === 'yaml')
    assert.ok(config)
    const file = join(directory, 'waymark.yaml')
    await writeFile(join(directory, 'cluster.secret'), 'a secret\n')
    await writeFile(join(directory, 'admin.token'), 'a token of the tests\n')
    await writeFile(file, config.code)
    assert.equal(new ConfigFile(file).all().options.cluster?.secret, 'a secret')
  } finally {
    await rm(directory, { recursive: true })
  }
})
