/**
 * Makes one file, with a source map, of all the modules that a worker loads:
 *
 *   node scripts/bundle-threads.js dist
 *
 * Node takes a millisecond to load a module, in each thread anew, and a shard worker has 80.
 */
import { join, relative, resolve } from 'node:path'
import { build } from 'esbuild'
import { preloadLine } from './test-preload.js'

const common = {
  absWorkingDir: join(import.meta.dirname, '../src/workers'),
  outdir: resolve(process.argv[2], 'workers'),
  outExtension: { '.js': '.cjs' },
  bundle: true,
  packages: 'external',
  platform: 'node',
  target: 'node20.19',
  // CommonJS: a thread then starts without Node's loader of ES modules.
  format: 'cjs',
  define: { 'import.meta.url': '__filename' },
  sourcemap: true,
  sourcesContent: false,
}

/**
 * A thread's first module requires the bundle of its worker. In one bundle, esbuild would turn the
 * constants behind an import() into variables that are assigned later, which V8 cannot fold.
 */
const workerApart = {
  name: 'worker apart',
  setup({ onResolve }) {
    onResolve({ filter: /-worker\.ts$/ }, ({ path }) => ({
      path: path.replace(/ts$/, 'cjs'),
      external: true,
    }))
  },
}

/** Only a thread that uses S3 loads the AWS SDK, from the file that the main thread uses too. */
const sdkApart = {
  name: 'SDK apart',
  setup({ onResolve }) {
    onResolve({ filter: /\/aws-sdk\.ts$/ }, ({ path, resolveDir }) => ({
      path: relative(common.absWorkingDir, join(resolveDir, path)).replace(/ts$/, 'js'),
      external: true,
    }))
  },
}

await build({ ...common, entryPoints: ['shard-worker.ts', 'io-worker.ts'], plugins: [sdkApart] })
await build({
  ...common,
  entryPoints: ['shard-thread.cts', 'io-thread.cts'],
  plugins: [workerApart],
  banner: { js: `'use strict';\n${preloadLine(process.argv[2], 'require')}` },
  supported: { 'dynamic-import': false },
})
