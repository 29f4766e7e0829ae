/** A directory bucket on an imitated disk, which only the bucket's own files fill. */
import { readdirSync, statSync } from 'node:fs'
import fileCalls, { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { MetastoreError } from '../../src/codec/errors.ts'
import { DirectoryObjectStore } from '../../src/shared/bucket/stores/directory-object-store.ts'
import { DirectorySpace } from '../../src/shared/bucket/stores/directory-space.ts'
import { TestBucket } from './test-bucket.ts'

const FULL = new MetastoreError('UNAVAILABLE', 'ENOSPC', { details: { isRefusal: true } })

/** Makes `root`. The bucket rejects a put that does not fit into the free bytes. */
export async function smallBucket(
  root: string,
  sizeBytes: number,
): Promise<{ bucket: TestBucket; free(): number }> {
  await mkdir(root)
  const free = (): number =>
    readdirSync(root, { recursive: true, encoding: 'utf8' })
      .map(name => statSync(join(root, name), { throwIfNoEntry: false }))
      .reduce((left, found) => left - (found?.isFile() ? found.size : 0), sizeBytes)
  const figures = () => ({ bsize: 1, blocks: sizeBytes, bavail: free(), files: 0, ffree: 0 })
  const space = new DirectorySpace(root, figures)
  const bucket = new TestBucket(new DirectoryObjectStore(root, fileCalls, space))
  bucket.fail({ method: 'put', body: body => body.length > free() }, FULL)
  return { bucket, free }
}
