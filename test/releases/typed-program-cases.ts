/** The cases of typed-programs.test.ts. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { projectRoot } from '../support/project-root.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COMMITS, checkoutOf, TSC, type Version } from './release-builds.ts'

function tsc(cwd: string, ...args: string[]): void {
  const { status, stdout } = spawnSync(TSC, args, { cwd, encoding: 'utf8', timeout: 300_000 })
  assert.equal(status, 0, stdout)
}

/** Compiles the programs of some releases as a user's project, with the packages of a checkout. */
export async function compile(t: TestContext, checkout: string, versions: string[]): Promise<void> {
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

export function testTypedPrograms(versions: readonly Version[]): void {
  for (const version of versions) {
    test(`the programs of ${version} compile with ${version}`, async t => {
      const checkout = await checkoutOf(COMMITS[version])
      if (checkout === undefined) return t.skip(`the checkout lacks the git history of ${version}`)
      await compile(t, checkout, [version])
    })
  }
}
