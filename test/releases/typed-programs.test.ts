/**
 * Goal: TypeScript programs that compiled with a release compile with this one. The records of the
 * surface compare members, and cannot see what the compiler infers or narrows.
 * Method: typed-programs/ has a file for each release, which never changes after that release. It
 * is compiled against the declarations of its own release, and against those of this one.
 * @slow
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { VERSION } from '../../src/codec/versions.ts'
import { projectRoot } from '../support/project-root.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, checkoutOf, TSC } from './release-builds.ts'

function tsc(cwd: string, ...args: string[]): void {
  const { status, stdout } = spawnSync(TSC, args, { cwd, encoding: 'utf8', timeout: 300_000 })
  assert.equal(status, 0, stdout)
}

/** Compiles the programs of some releases as a user's project, with the packages of a checkout. */
async function compile(t: TestContext, checkout: string, versions: string[]): Promise<void> {
  const project = await temporaryDirectory()
  t.after(() => rmSync(project, { recursive: true }))
  for (const folder of ['.', 'broker']) {
    const flags = ['--noCheck', '--emitDeclarationOnly', '--outDir', join(project, folder, 'dist')]
    tsc(join(checkout, folder), '-p', 'tsconfig.build.json', '--noResolve', ...flags)
  }
  cpSync(join(projectRoot, 'test/releases/typed-programs'), project, { recursive: true })
  symlinkSync(join(projectRoot, 'node_modules'), join(project, 'node_modules'), 'junction')
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    module: 'nodenext',
    lib: ['esnext'],
    types: ['node'],
    paths: {
      waymark: ['./dist/index.d.ts'],
      'waymark/internal': ['./dist/internal.d.ts'],
      'waymark/leaderless': ['./broker/dist/leaderless.d.ts'],
      'waymark-broker': ['./broker/dist/index.d.ts'],
    },
  }
  const files = versions.map(version => `${version}.ts`)
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }))
  writeFileSync(join(project, 'package.json'), '{"type":"module"}')
  tsc(project)
}

test('the programs of all releases compile with this one', t =>
  compile(t, projectRoot, [VERSION, ...Object.keys(COMMITS)]))

for (const [version, commit] of Object.entries(COMMITS)) {
  test(`the programs of ${version} compile with ${version}`, async t => {
    const checkout = await checkoutOf(commit)
    if (checkout === undefined) return t.skip(`the checkout lacks the git history of ${version}`)
    await compile(t, checkout, [version])
  })
}
