/**
 * Goal: two test files never get the same port, although no server listens on it yet.
 * Method: another process draws the ports that this one has got.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { freeBasePort, freePorts } from './free-ports.ts'

/** The port that another process gets, if its first draws are `drawn`. */
async function portOfOther(drawn: readonly number[]): Promise<number> {
  const script = `
    import { freePorts } from '${new URL('free-ports.js', import.meta.url)}'
    const [draws, random] = [[${drawn}], Math.random]
    Math.random = () => (draws.length > 0 ? (draws.pop() - 9999.5) / 22000 : random())
    console.log(String(await freePorts(1)))`
  const flags = ['--input-type=module', '--eval', script]
  return Number((await promisify(execFile)(process.execPath, flags, { timeout: 60_000 })).stdout)
}

test('another process gets none of the ports, and ends by itself', async () => {
  const base = await freeBasePort([0, 1, 2])
  const ports = [...(await freePorts(3)), base, base + 1, base + 2]
  const other = await portOfOther(ports)
  assert.ok(other >= 10_000 && !ports.includes(other), `${other} of ${ports}`)
})

test('a server can listen on a reserved port', async () => {
  const [port] = await freePorts(1)
  const server = createServer().listen(port, '127.0.0.1')
  await once(server, 'listening')
  assert.deepEqual(server.address(), { address: '127.0.0.1', family: 'IPv4', port })
  server.close()
})
