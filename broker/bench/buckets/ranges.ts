/** Gets ranges of one object in a subject: by `objects.get()`, or by Node's HTTP client alone. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Agent, get, type OutgoingHttpHeaders } from 'node:http'
import { Random } from '../../../bench/harness/random.ts'
import type { Metastore } from '../../../src/index.ts'
import { loadAws } from '../../../src/shared/bucket/stores/s3/aws-sdk.ts'
import type { Bucket } from './subject.ts'

const PARTITION = { topicId: 'be9c4ba0-0000-4000-8000-000000000000', partition: 0 }
const GETS_AT_ONCE = 16
/** So many bytes at each end of a range are compared: all would cost as much as the get. */
const COMPARED_BYTES = 64

/** `into`: into shared memory, as the broker does. The others return new memory. */
export type Way = 'get' | 'into' | 'bare'

type Get = (position: number, sizeBytes: number, lane: number) => Promise<Uint8Array>

export class Ranges {
  readonly #object: Buffer
  readonly #get: Get
  readonly #random = new Random(1)

  private constructor(object: Buffer, get: Get) {
    this.#object = object
    this.#get = get
  }

  static async ofStore(store: Metastore, objectBytes: number, lends: boolean): Promise<Ranges> {
    const object = randomBytes(objectBytes)
    const [id] = await store.preregisterObjects(PARTITION, 1)
    await store.objects.put(id, object)
    const memories: Uint8Array[] = []
    return new Ranges(object, (position, sizeBytes, lane) => {
      if (!lends) return store.objects.get(id, { position, sizeBytes })
      memories[lane] ??= new Uint8Array(new SharedArrayBuffer(objectBytes))
      return store.objects.get(id, { position, sizeBytes }, { into: memories[lane] })
    })
  }

  /** The SDK signs one get of the whole object. All gets have its headers, and a range. */
  static async bare({ objectStore, s3 }: Bucket, objectBytes: number): Promise<Ranges> {
    const object = randomBytes(objectBytes)
    const sdk = loadAws('@aws-sdk/client-s3')
    const client = new sdk.S3Client({ region: 'us-east-1', ...s3 } as never)
    const url = new URL(objectStore as string)
    const name = { Bucket: url.host, Key: `${url.pathname.slice(1)}/bare` }
    await client.send(new sdk.PutObjectCommand({ ...name, Body: object }))
    let headers: OutgoingHttpHeaders = {}
    client.middlewareStack.add(
      next => call => {
        headers = (call.request as { headers: OutgoingHttpHeaders }).headers
        return next(call)
      },
      { step: 'deserialize' },
    )
    await (await client.send(new sdk.GetObjectCommand(name))).Body?.transformToByteArray()
    const { hostname, port } = new URL(s3?.endpoint as string)
    const path = `/${name.Bucket}/${name.Key}?x-id=GetObject`
    const place = { hostname, port, path, agent: new Agent({ keepAlive: true }) }
    return new Ranges(object, (position, sizeBytes) => {
      const range = `bytes=${position}-${position + sizeBytes - 1}`
      return new Promise((resolve, reject) => {
        get({ ...place, headers: { ...headers, range } }, answer => {
          const bytes = Buffer.allocUnsafe(sizeBytes)
          let filled = 0
          answer.on('data', (chunk: Buffer) => {
            filled += chunk.copy(bytes, filled)
          })
          answer.on('end', () => resolve(bytes.subarray(0, filled))).on('error', reject)
        }).on('error', reject)
      })
    })
  }

  async read(count: number, sizeBytes: number): Promise<void> {
    let left = count
    const readOn = async (_: unknown, lane: number): Promise<void> => {
      while (left-- > 0) {
        const position = this.#random.below(this.#object.length - sizeBytes)
        const bytes = await this.#get(position, sizeBytes, lane)
        assert.equal(bytes.length, sizeBytes)
        for (const at of [0, sizeBytes - COMPARED_BYTES]) {
          const [from, end] = [position + at, at + COMPARED_BYTES]
          assert.equal(this.#object.compare(bytes, at, end, from, from + COMPARED_BYTES), 0)
        }
      }
    }
    await Promise.all(Array.from({ length: GETS_AT_ONCE }, readOn))
  }
}
