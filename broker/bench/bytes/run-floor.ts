/**
 * The measured process of the floor. It repeats a round's requests with node:https alone: with a
 * ready signature, without a checksum, and into one buffer.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { Agent, type RequestOptions, request } from 'node:https'
import { loadAws } from '../../../src/shared/bucket/stores/s3/aws-sdk.ts'
import { mapConcurrent } from '../../../src/shared/map-concurrent.ts'
import { type Costs, PHASES, type Settings, serveRounds, spend } from './costs.ts'

const AT_ONCE = 4

const { objectStore, s3 } = (JSON.parse(process.argv[2]) as Settings).bucket
const { host, hostname, port } = new URL(s3?.endpoint as string)
const folder = `/${(objectStore as string).slice('s3://'.length)}`
const agent = new Agent({ keepAlive: true, ca: readFileSync(s3?.caFile as string) })
const { S3Client } = loadAws('@aws-sdk/client-s3')
const signer = await new S3Client({ region: 'us-east-1', ...s3 } as never).config.signer()
const bytes = randomBytes(32 * 2 ** 20)
const target = Buffer.alloc(bytes.length)

async function signed(method: string, name: string): Promise<RequestOptions> {
  const place = { method, protocol: 'https:', hostname, path: `${folder}/${name}` }
  const unsigned = { host, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
  const { headers } = await signer.sign({ ...place, headers: unsigned })
  return { ...place, port, agent, headers }
}

function send(options: RequestOptions, body?: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    request(options, answer => {
      let filled = 0
      answer.on('data', (chunk: Buffer) => {
        filled += chunk.copy(target, filled)
      })
      answer.on('error', reject).on('end', () => {
        if ((answer.statusCode as number) < 300) resolve()
        else reject(new Error(`${options.method} has got ${answer.statusCode}`))
      })
    })
      .on('error', reject)
      .end(body)
  })
}

await send(await signed('PUT', 'read'), bytes)

serveRounds(async (costs: Costs): Promise<Costs> => {
  const [get, put] = [await signed('GET', 'read'), await signed('PUT', 'written')]
  for (const cost of PHASES.map(phase => costs[phase])) {
    cost.cpuMs = 0
    await spend(cost, async () => {
      await mapConcurrent(cost.gets, AT_ONCE, sizeBytes =>
        send({ ...get, headers: { ...get.headers, range: `bytes=0-${sizeBytes - 1}` } }),
      )
      for (const sizeBytes of cost.puts) await send(put, bytes.subarray(0, sizeBytes))
    })
  }
  return costs
})
