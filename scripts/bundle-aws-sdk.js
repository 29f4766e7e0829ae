/**
 * Puts the AWS SDK, in the versions of the lock file, into the compiled module that exports it:
 *
 *   node scripts/bundle-aws-sdk.js dist
 *
 * As a dependency it cannot be held to versions that run on Node 20: its packages ask for each
 * other by ranges, pnpm reads no shrinkwrap file, and npm only that of a package in a registry.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { build } from 'esbuild'

const MODULE = 'shared/bucket/stores/s3/aws-sdk'
const root = join(import.meta.dirname, '..')
const target = resolve(process.argv[2], MODULE)

const options = { absWorkingDir: root, entryPoints: [`src/${MODULE}.ts`], metafile: true }
const { metafile } = await build({
  ...options,
  outfile: `${target}.cjs`,
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  format: 'cjs',
  // A smaller install. Names stay, for stack traces.
  minifyWhitespace: true,
  lineLimit: 200,
})
const unbundled = await build({ ...options, format: 'esm', write: false })
const [{ exports: names }] = Object.values(unbundled.metafile.outputs)
writeFileSync(
  `${target}.js`,
  `import { createRequire } from 'node:module'\n` +
    `export const { ${names.join(', ')} } = createRequire(import.meta.url)('./aws-sdk.cjs')\n`,
)
rmSync(`${target}.js.map`, { force: true })

/** The name, version and licence of a package, which must be passed on with its code. */
function noticeOf(folder) {
  const read = name => readFileSync(join(root, folder, name), 'utf8')
  const { name, version, license, engines } = JSON.parse(read('package.json'))
  const texts = readdirSync(join(root, folder)).filter(file => /^(licen[cs]e|notice)/i.test(file))
  const head = `=== ${name} ${version}, ${license}, Node ${engines?.node ?? '*'}`
  return [head, ...texts.map(read)].join('\n\n')
}

const folders = Object.keys(metafile.inputs).flatMap(
  file => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? [],
)
writeFileSync(`${target}.licenses.txt`, [...new Set(folders)].sort().map(noticeOf).join('\n\n'))
