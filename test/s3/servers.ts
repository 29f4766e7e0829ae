/**
 * Real bucket servers and the clouds' emulators, each started by its test: on loopback, without
 * telemetry, and with an empty bucket. test/s3/install.sh installs them.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { PEERS, skipFor } from '../../broker/test/peers.ts'
import type { MetastoreOptions } from '../../src/index.ts'
import { freeBasePort } from '../support/free-ports.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { BUCKET, s3Options, serverEndpoint, withoutServer } from './s3-server.ts'

/** The servers on which Waymark works. Ceph is the one that runs beside all tests (server.sh). */
export const SERVERS = ['ceph', 'minio', 'seaweedfs', 'azurite', 'fake-gcs-server'] as const
export type ServerName = (typeof SERVERS)[number] | 'old-seaweedfs'
export type BucketOptions = Pick<MetastoreOptions, 's3' | 'gcs' | 'azure'> & { objectStore: string }

export interface BucketServer extends AsyncDisposable {
  readonly endpoint: string
  /** For Metastore.open(). A prefix may be appended to `objectStore`, after a slash. */
  readonly options: BucketOptions
  close(): Promise<void>
}

interface Launch {
  readonly command: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

export const AZURE_ACCOUNT = { account: 'testaccount', accountKey: 'dGVzdHNlY3JldA==' } as const
const HOST = '127.0.0.1'
/** SeaweedFS has four ports, and one for gRPC 10 000 above each. */
const PORT_STEPS = [0, 1, 2, 3, 10_000, 10_001, 10_002, 10_003]
const START_MS_MAX = 120_000
const LIFE_MS_MAX = 1_200_000
const OUTPUT_KEPT = 4000

const folderOf = (name: ServerName): string => join(PEERS, 'buckets', name)

/** The option `skip` of a test that needs this server. @throws as skipFor() */
export function without(name: ServerName): string | false {
  if (name === 'ceph') return skipFor(withoutServer || undefined)
  const isInstalled = existsSync(join(folderOf(name), 'installed'))
  return skipFor(isInstalled ? undefined : `${name} is not installed (test/s3/install.sh ${name})`)
}

export async function startServer(
  name: ServerName,
  lifeMsMax: number = LIFE_MS_MAX,
): Promise<BucketServer> {
  if (name === 'ceph') return await withBucket(name, serverEndpoint(), async () => {})
  const directory = await temporaryDirectory()
  const port = await basePort()
  const { command, env } = await launchOf(name, directory, port)
  // The server gets nothing of this machine's settings or credentials.
  const child = spawn(command[0], command.slice(1), {
    cwd: directory,
    env: { PATH: process.env.PATH, HOME: directory, ...env },
    timeout: lifeMsMax,
    killSignal: 'SIGKILL',
  })
  const ended = once(child, 'close')
  const kill = (): void => void child.kill('SIGKILL')
  process.once('exit', kill)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', chunk => {
      output = (output + chunk).slice(-OUTPUT_KEPT)
    })
  }
  const close = async (): Promise<void> => {
    process.off('exit', kill)
    kill()
    await ended
    await rm(directory, { recursive: true, force: true })
  }
  try {
    return await withBucket(name, `http://${HOST}:${port}`, close, child)
  } catch (cause) {
    await close()
    throw new Error(`${name} has not started: ${output}`, { cause })
  }
}

/** All ports stay below those that the system gives to outgoing connections. */
async function basePort(): Promise<number> {
  for (;;) {
    const port = await freeBasePort(PORT_STEPS)
    if (port + Math.max(...PORT_STEPS) < 32_000) return port
  }
}

async function launchOf(name: ServerName, directory: string, port: number): Promise<Launch> {
  const folder = folderOf(name)
  const flags = (text: string): string[] => text.trim().split(/\s+/)
  switch (name) {
    case 'minio':
      return {
        command: [
          join(folder, 'bin/minio'),
          ...flags(`server data --address ${HOST}:${port} --certs-dir certs --quiet`),
        ],
        env: {
          MINIO_UPDATE: 'off',
          MINIO_BROWSER: 'off',
          MINIO_CALLHOME_ENABLE: 'off',
          MINIO_ROOT_USER: 'testkey',
          MINIO_ROOT_PASSWORD: 'testsecret',
        },
      }
    case 'azurite':
      return {
        command: [
          process.execPath,
          join(folder, 'node_modules/.bin/azurite'),
          // By default it closes a connection after five idle seconds, and loses a request that meets that.
          // The program azurite-blob ignores the flag.
          ...flags(`--blobHost ${HOST} --blobPort ${port} --blobKeepAliveTimeout 3600 --disableTelemetry
            --queueHost ${HOST} --queuePort ${port + 1} --tableHost ${HOST} --tablePort ${port + 2}
            --inMemoryPersistence --skipApiVersionCheck --silent`),
        ],
        env: { AZURITE_ACCOUNTS: `${AZURE_ACCOUNT.account}:${AZURE_ACCOUNT.accountKey}` },
      }
    case 'fake-gcs-server':
      return {
        command: [
          join(folder, 'bin/fake-gcs-server'),
          ...flags(`-scheme http -host ${HOST} -port ${port} -backend memory -log-level error`),
        ],
      }
    default: {
      const credentials = [{ accessKey: 'testkey', secretKey: 'testsecret' }]
      const identities = [{ name: 'test', credentials, actions: ['Admin'] }]
      await writeFile(join(directory, 's3.json'), JSON.stringify({ identities }))
      return {
        command: [
          join(folder, 'bin/weed'),
          ...flags(`server -dir=. -ip=${HOST} -ip.bind=${HOST} -master.telemetry=false
            -master.peers=none -master.port=${port + 1} -master.volumeSizeLimitMB=256
            -volume.port=${port + 2} -volume.max=100 -filer.port=${port + 3}
            -s3 -s3.port=${port} -s3.port.iceberg=0 -s3.config=s3.json`),
        ],
      }
    }
  }
}

/** Makes the bucket, as soon as the server lets it. */
async function withBucket(
  name: ServerName,
  endpoint: string,
  close: () => Promise<void>,
  child?: ChildProcess,
): Promise<BucketServer> {
  for (const endsAt = Date.now() + START_MS_MAX; ; await sleep(100)) {
    try {
      const options = await makeBucket(name, endpoint)
      return { endpoint, options, close, [Symbol.asyncDispose]: close }
    } catch (error) {
      if (child?.exitCode !== null || Date.now() > endsAt) throw error
    }
  }
}

async function makeBucket(name: ServerName, endpoint: string): Promise<BucketOptions> {
  if (name === 'fake-gcs-server') {
    const body = JSON.stringify({ name: BUCKET })
    const answer = await fetch(`${endpoint}/storage/v1/b`, { method: 'POST', body })
    const text = await answer.text()
    if (!answer.ok) throw new Error(text)
    return { objectStore: `gs://${BUCKET}`, gcs: { endpoint } }
  }
  if (name === 'azurite') {
    const { ContainerClient, StorageSharedKeyCredential } = await import('@azure/storage-blob')
    const azure = { ...AZURE_ACCOUNT, endpoint: `${endpoint}/${AZURE_ACCOUNT.account}` }
    const key = new StorageSharedKeyCredential(azure.account, azure.accountKey)
    const once = { retryOptions: { maxTries: 1 } }
    await new ContainerClient(`${azure.endpoint}/${BUCKET}`, key, once).create()
    return { objectStore: `azblob://${BUCKET}`, azure }
  }
  const client = new S3Client({ ...s3Options(endpoint), maxAttempts: 1 })
  try {
    await client.send(new CreateBucketCommand({ Bucket: BUCKET })).catch((error: Error) => {
      if (!error.name.startsWith('BucketAlready')) throw error
    })
    // SeaweedFS makes buckets before it has volumes for their objects.
    await client.send(new PutObjectCommand({ Bucket: BUCKET, Key: 'ready', Body: 'yes' }))
  } finally {
    client.destroy()
  }
  return { objectStore: `s3://${BUCKET}`, s3: s3Options(endpoint) }
}
