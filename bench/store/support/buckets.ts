/**
 * The kinds of buckets that benches measure: a directory, and S3 where WAYMARK_TEST_S3 names the
 * endpoint of a server (test/s3/server.sh). Through the stores that a metastore uses.
 */

import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { CreateBucketCommand, DeleteBucketCommand, S3Client } from '@aws-sdk/client-s3'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import type { S3Options } from '../../../src/shared/bucket/s3-options.ts'
import type * as Directory from '../../../src/shared/bucket/stores/directory-object-store.ts'
import type * as S3 from '../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { measuredModule } from '../../harness/measured-store.ts'
import type { Run } from '../../harness/suite.ts'

const { DirectoryObjectStore } = await measuredModule<typeof Directory>(
  'shared/bucket/stores/directory-object-store',
)
const { S3ObjectStore } = await measuredModule<typeof S3>('shared/bucket/stores/s3/s3-object-store')

// The SDK would warn of versions of Node that later versions of it need.
process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true'

const ENDPOINT_NAME = 'WAYMARK_TEST_S3'
const COPIES_AT_ONCE = 4
/** What a request of S3 may take from begin to end: of a bucket that is far away. */
export const FAR_MS = 30

export interface BenchBucket {
  readonly name: 'directory' | 'S3'
  /** An empty part of it, for names that were not asked for before. */
  open(part: string): ObjectStore
}

export function directoryBucket(folder: string): BenchBucket {
  const open = (part: string): ObjectStore => {
    mkdirSync(join(folder, part), { recursive: true })
    return new DirectoryObjectStore(join(folder, part))
  }
  return { name: 'directory', open }
}

/** A bucket of a run's own on the server. */
export class S3Bucket implements BenchBucket, AsyncDisposable {
  readonly name = 'S3'

  readonly #options: S3Options
  readonly #name: string

  private constructor(endpoint: string) {
    this.#name = `waymark-bench-${randomBytes(6).toString('hex')}`
    this.#options = {
      ...{ endpoint, region: 'us-east-1', forcePathStyle: true },
      credentials: { accessKeyId: 'testkey', secretAccessKey: 'testsecret' },
    }
  }

  /** Undefined, and missing in the set-up, when no server is named. */
  static async create(run: Run): Promise<S3Bucket | undefined> {
    const endpoint = process.env[ENDPOINT_NAME]
    if (endpoint === undefined) {
      run.lacks('S3', `${ENDPOINT_NAME} names no server (test/s3/server.sh)`)
      return undefined
    }
    run.uses({ name: 'S3', version: endpoint, settings: 'defaults of the SDK' })
    const bucket = new S3Bucket(endpoint)
    await bucket.#call(client => client.send(new CreateBucketCommand({ Bucket: bucket.#name })))
    return bucket
  }

  open(part: string): ObjectStore {
    const prefix = part && `${part}/`
    return new S3ObjectStore({ bucket: this.#name, prefix, options: this.#options })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const store = this.open('')
    for (;;) {
      const { objects } = await store.list('')
      if (objects.length === 0) break
      await store.delete(objects.map(({ key }) => key))
    }
    await this.#call(client => client.send(new DeleteBucketCommand({ Bucket: this.#name })))
  }

  async #call(use: (client: S3Client) => Promise<unknown>): Promise<void> {
    const client = new S3Client({ ...this.#options })
    try {
      await use(client)
    } finally {
      client.destroy()
    }
  }
}

/** All objects. */
export async function copyObjects(from: ObjectStore, to: ObjectStore): Promise<void> {
  let after: string | null = ''
  while (after !== null) {
    const page = await from.list('', after === '' ? {} : { after })
    await callInFlight(page.objects.length, COPIES_AT_ONCE, async i => {
      const { key } = page.objects[i]
      const body = await from.get(key)
      if (body !== null) await to.put(key, body)
    })
    after = page.next
  }
}
