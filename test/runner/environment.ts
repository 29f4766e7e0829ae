/** The environment of the tests, which all processes that they start inherit. */
import { join } from 'node:path'

export function prepareEnvironment(root: string): void {
  // glibc fills smaller blocks with zeros itself, up to 32 MiB after a while. A test with many small
  // memtables had 3 GB of memory by that, and has 0.3 GB.
  process.env.MALLOC_MMAP_THRESHOLD_ = '1048576'
  // Brokers overwrite the memory of batches at its last release, so that a later use shows.
  process.env.WAYMARK_OVERWRITE_RELEASED = '1'
  // With this variable Node parses all root certificates when it starts, which triples the time of
  // an empty program. Tests use loopback only, with certificates of their own.
  delete process.env.NODE_EXTRA_CA_CERTS
  // Thousands of processes and threads load the same bundles. Node 20 ignores this variable, and
  // cached code makes coverage less precise.
  if (!process.env.NODE_V8_COVERAGE) process.env.NODE_COMPILE_CACHE = join(root, '.build/cache')
}
