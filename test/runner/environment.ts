/** The environment of the tests, which all processes that they start inherit. */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'

const CODE_CACHE = join(import.meta.dirname, 'code-cache.cjs')
const PRELOAD = join(import.meta.dirname, 'preload.cjs')
const BUNDLES = [
  'src/bundle.cjs',
  'src/workers/shard-worker.cjs',
  'src/workers/io-worker.cjs',
  'broker/src/bundle.cjs',
]

export function prepareEnvironment(root: string): void {
  // glibc fills smaller blocks with zeros itself, up to 32 MiB after a while. A test with many small
  // memtables had 3 GB of memory by that, and has 0.3 GB.
  process.env.MALLOC_MMAP_THRESHOLD_ = '1048576'
  // Brokers overwrite the memory of batches at its last release, so that a later use shows.
  process.env.WAYMARK_OVERWRITE_RELEASED = '1'
  // With this variable Node parses all root certificates when it starts, which triples the time of
  // an empty program. Tests use loopback only, with certificates of their own.
  delete process.env.NODE_EXTRA_CA_CERTS
  // The run for coverage has no bundles.
  const bundles = BUNDLES.map(name => join(root, '.build', name)).filter(file => existsSync(file))
  execFileSync(process.execPath, [CODE_CACHE, ...bundles], { stdio: 'inherit' })
  process.env.WAYMARK_TEST_PRELOAD = PRELOAD
}
