/**
 * Goal: with every kind of bucket, a slow name lookup only delays a request, an error names the
 * lookup, a silent address delays one connection, and no hedge or retry takes another connection of
 * a dead pool.
 * Method: the real SDKs against a server on loopback, with a fake resolver and timers that the test
 * fires.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ObjectStore } from '../../../../src/shared/bucket/object-store.ts'
import { RepeatingStore } from '../../../../src/shared/bucket/repeating-store.ts'
import { newPaceWords, RequestPaces } from '../../../../src/shared/bucket/request-paces.ts'
import { remoteStore } from '../../../../src/shared/bucket/stores/remote-store.ts'
import type { RemoteLocation } from '../../../../src/shared/bucket/stores/store-location.ts'
import { clock } from '../../../../src/shared/clock.ts'
import { FakeResolver } from '../../../support/fake-resolver.ts'
import { mockClock } from '../../../support/mock-clock.ts'
import { expectOneWait, NEEDS_SILENCE } from '../../../support/silent-address.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { until } from '../../../support/until.ts'

// The SDKs must find nothing of the machine that runs the tests.
for (const name of Object.keys(process.env)) {
  if (/^(AWS_|AZURE_|GOOGLE_|IDENTITY_|MSI_)|_proxy$/i.test(name)) delete process.env[name]
}
Object.assign(process.env, {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  METADATA_SERVER_DETECTION: 'none',
  AZURE_TOKEN_CREDENTIALS: 'EnvironmentCredential',
  ...{ AZURE_TENANT_ID: 'adfs', AZURE_CLIENT_ID: 'dummy', AZURE_CLIENT_SECRET: 'dummy' },
})

const POOL = 8
const S3 = { forcePathStyle: true, credentials: { accessKeyId: 'a', secretAccessKey: 'dummy' } }
const STORES: Record<string, (url: string) => ObjectStore> = {
  S3: endpoint => storeOf('s3', { ...S3, endpoint }),
  'S3 behind a proxy': proxy => storeOf('s3', { ...S3, endpoint: 'http://bucket.test', proxy }),
  'Google Cloud': endpoint => storeOf('gcs', { endpoint }),
  Azure: url => storeOf('azure', { endpoint: `${url}/account`, sasToken: 'sig=dummy' }),
}

function storeOf(type: RemoteLocation['type'], options: object): ObjectStore {
  return remoteStore({ type, location: { bucket: 'bucket', prefix: '', options } })
}

/** A bucket that is its own proxy, and the time of its clients. */
class Scene {
  readonly resolver: FakeResolver
  readonly sockets = new Set<Duplex>()
  /** While it is set, the server puts its responses here. */
  held: (() => void)[] | undefined
  /** The requests that have arrived on dead connections. */
  lost = 0
  readonly #dead = new Map<Duplex, 'silent' | 'reset'>()
  readonly #context: TestContext
  readonly #intervals = new Map<object, () => void>()
  readonly #server = createServer({ keepAliveTimeout: 0 }, ({ socket }, response) => {
    const headers = { etag: '"1"', 'content-length': 5 }
    if (this.#dead.has(socket)) this.lost++
    else this.#respond(() => response.writeHead(200, headers).end('bytes'))
    if (this.#dead.get(socket) === 'reset') socket.resetAndDestroy()
  })

  constructor(context: TestContext) {
    this.#context = context
    this.resolver = new FakeResolver(context)
    mockClock(context)
    clock.setInterval = run => {
      const timer = { unref: () => timer }
      this.#intervals.set(timer, run)
      return timer
    }
    const { clear } = clock
    clock.clear = timer => void (timer && (this.#intervals.delete(timer) || clear(timer)))
    this.#server.on('connection', socket => this.sockets.add(socket.on('error', () => {})))
    this.#server.on('connect', (_, socket) =>
      this.#respond(() => {
        socket.write('HTTP/1.1 200 OK\r\n\r\n')
        this.#server.emit('connection', socket)
      }),
    )
    context.after(() => {
      for (const socket of this.sockets) socket.destroy()
      this.#server.close()
    })
  }

  async listen(host = '127.0.0.1'): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://${host}:${(this.#server.address() as AddressInfo).port}`
  }

  /** The only intervals are those of RequestWatch, which fire once a second. */
  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      this.#context.mock.timers.tick(1000)
      for (const run of this.#intervals.values()) run()
      await nextTurn()
    }
  }

  release(): void {
    for (const respond of this.held ?? []) respond()
    this.held = undefined
  }

  async fillPool(store: ObjectStore): Promise<void> {
    this.held = []
    const gets = Array.from({ length: POOL }, () => store.get('k'))
    await until(() => this.held?.length === POOL)
    this.release()
    await Promise.all(gets)
    await nextTurn()
  }

  killPool(how: 'silent' | 'reset'): void {
    for (const socket of this.sockets) this.#dead.set(socket, how)
  }

  #respond(respond: () => void): void {
    if (this.held === undefined) respond()
    else this.held.push(respond)
  }
}

function hedging(store: ObjectStore): ObjectStore {
  return new RepeatingStore(store, new RequestPaces(newPaceWords()), 'reads')
}

async function expectPendingLookup(scene: Scene, store: ObjectStore): Promise<void> {
  const message = new RegExp(`the DNS lookup of ${scene.resolver.name} is still pending`)
  const failing = assert.rejects(store.get('k'), { code: 'UNAVAILABLE', message })
  await scene.resolver.asked()
  await scene.pass(10)
  await failing
}

async function expectFreshConnection(scene: Scene, get: Promise<unknown>): Promise<void> {
  await until(() => scene.lost > 1 || scene.sockets.size > POOL)
  assert.equal(scene.lost, 1)
  assert.ok(await get)
}

for (const [kind, open] of Object.entries(STORES)) {
  test(`${kind}: a slow lookup is named by a timeout, and its result serves the retry`, async t => {
    const scene = new Scene(t)
    const store = open(await scene.listen(scene.resolver.name))
    await expectPendingLookup(scene, store)
    await scene.resolver.answer()
    let hasRead = false
    void store.get('k').then(() => (hasRead = true))
    // The next lookup never ends, so only the result of the first one can serve the retry.
    await until(() => hasRead || scene.resolver.lookups > 1)
    await scene.pass(1)
    await until(() => hasRead)
  })

  test(`${kind}: an error names a lookup that has failed`, async t => {
    const scene = new Scene(t)
    const store = open(await scene.listen(scene.resolver.name))
    const failing = assert.rejects(store.get('k'), /the DNS lookup of \S+ has failed .*EAI_AGAIN/)
    await scene.resolver.asked()
    await scene.resolver.fail('EAI_AGAIN')
    await failing
  })

  test(`${kind}: only the first connection waits for a silent address`, NEEDS_SILENCE, async t => {
    const scene = new Scene(t)
    const { port } = new URL(await scene.listen())
    await expectOneWait(t, Number(port), async host => {
      const store = open(`http://${host}:${port}`)
      await store.get('k')
      await scene.fillPool(store)
    })
  })

  test(`${kind}: a hedge avoids a silent pool`, async t => {
    const scene = new Scene(t)
    const store = open(await scene.listen())
    await scene.fillPool(store)
    scene.killPool('silent')
    const get = hedging(store).get('k')
    await until(() => scene.lost > 0)
    await scene.pass(1)
    await expectFreshConnection(scene, get)
  })

  for (const how of ['silent', 'reset'] as const) {
    test(`${kind}: a retry avoids a ${how} pool`, async t => {
      const scene = new Scene(t)
      const store = open(await scene.listen())
      await scene.fillPool(store)
      scene.killPool(how)
      const caller = new AbortController()
      const failing = assert.rejects(store.get('k', { signal: caller.signal }))
      await until(() => scene.lost > 0)
      if (how === 'silent') await scene.pass(6).then(() => caller.abort())
      await failing
      await expectFreshConnection(scene, store.get('k'))
    })
  }

  test(`${kind}: a slow request closes no connection that has responded since`, async t => {
    const scene = new Scene(t)
    const store = open(await scene.listen())
    await scene.fillPool(store)
    scene.held = []
    const slow = hedging(store).get('k')
    await until(() => scene.held?.length === 1)
    t.mock.timers.tick(1)
    await scene.fillPool(store)
    await scene.pass(1)
    await slow
    assert.equal(scene.sockets.size, POOL + 1)
  })
}

test('a proxy that needs 5 s for each tunnel is given more time by the retry', async t => {
  const scene = new Scene(t)
  const store = STORES['S3 behind a proxy'](await scene.listen())
  for (const expected of [/no response within 3000 ms/, /^read$/]) {
    scene.held = []
    const outcome = store.get('k').then(() => 'read', String)
    await until(() => scene.held?.length === 1)
    await scene.pass(5)
    scene.release()
    assert.match(await outcome, expected)
  }
})

test("requests for Google's tokens share the lookups", async t => {
  const scene = new Scene(t)
  const url = (await scene.listen(scene.resolver.name)).replace('http', 'https')
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const keyFile = join(directory, 'federation.json')
  const federation = {
    ...{ type: 'external_account', audience: 'test', subject_token_type: 'jwt' },
    ...{ token_url: url, credential_source: { file: keyFile } },
  }
  await writeFile(keyFile, JSON.stringify(federation))
  await expectPendingLookup(scene, storeOf('gcs', { endpoint: 'https://bucket.test', keyFile }))
})

test("requests for Azure's tokens share the lookups", async t => {
  const scene = new Scene(t)
  const url = await scene.listen(scene.resolver.name)
  process.env.AZURE_AUTHORITY_HOST = url.replace('http', 'https')
  await expectPendingLookup(scene, storeOf('azure', { endpoint: 'https://bucket.test/account' }))
})
