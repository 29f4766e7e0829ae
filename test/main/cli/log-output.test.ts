/**
 * Goal: a log that cannot be written ends neither command, and fills no memory; clients' text in it
 * steers no terminal. Method: the logger on a stream that stalls; both commands as processes.
 * @slow
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { linesLogger, streamLogger } from '../../../src/main/base/lines-logger.ts'
import { freePorts } from '../../support/free-ports.ts'
import { Shell } from './shell.ts'

const FULL = '/dev/full'
const timeout = 120_000
const onLinux = { timeout, skip: process.platform !== 'linux' && `only Linux has ${FULL}` }

test('lines that a stalled reader does not take are dropped, and counted afterwards', async () => {
  const lines: { msg: string; lines?: number }[] = []
  let resume: (() => void) | undefined
  const stream = new Writable({
    write(chunk, _, done) {
      if (lines.push(JSON.parse(String(chunk))) === 1) resume = done
      else done()
    },
  })
  const logger = streamLogger(stream, {})
  for (let i = 0; i < 1000; i++) logger.warn({ padding: 'x'.repeat(10_000) }, 'refused')
  assert.ok(stream.writableLength < 4.1 * 2 ** 20)
  resume?.()
  await turn()
  const kept = lines.length - 1
  assert.deepEqual(
    [lines[kept].msg, lines[kept].lines],
    ['lines of the log were dropped, because its reader was behind', 1000 - kept],
  )
  logger.info({}, 'next')
  assert.equal(lines.at(-1)?.msg, 'next')
})

test('a message for a terminal is one line', () => {
  const lines: string[] = []
  linesLogger(line => lines.push(line), { isJson: false }).warn({ id: '\u202e' }, 'a\nb')
  assert.match(lines[0], /^\S+ warn {2}a\\x0ab id="\\u202e"\n$/)
})

/** Starts a command, and waits for its port. @param output of stdout and stderr */
async function start(shell: Shell, command: string, output: 'pipe' | number) {
  const [port] = await freePorts(1)
  const store = { dataDir: 'data', objectStore: 'memory:log', shards: 1 }
  const isBroker = command === 'waymark-broker'
  const config = isBroker ? { listen: { port }, metastore: store } : { ...store, http: { port } }
  writeFileSync(shell.path('c.json'), JSON.stringify(config))
  const args = [...(isBroker ? [] : ['serve']), '-c', shell.path('c.json')]
  const child = spawn(shell.path(`.bin/${command}`), args, {
    stdio: ['ignore', output, output],
    timeout,
    killSignal: 'SIGKILL',
  })
  const ended = once(child, 'exit')
  const isOpen = (): Promise<boolean> => {
    const socket = connect(port, '127.0.0.1')
    return once(socket, 'connect')
      .then(Boolean, () => false)
      .finally(() => socket.destroy())
  }
  while (child.exitCode === null && !(await isOpen())) await sleep(20)
  const stop = async (): Promise<unknown> => {
    child.kill('SIGTERM')
    return (await ended)[0]
  }
  return { child, port, stop, [Symbol.dispose]: () => void child.kill('SIGKILL') }
}

/** The broker logs each refusal, with the client's id. */
async function beRefused(port: number, clientId: string): Promise<void> {
  const brokers = [`127.0.0.1:${port}`]
  const admin = new Kafka({ brokers, clientId, logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  await assert.rejects(admin.createTopics({ topics: [{ topic: 'not a name' }] }))
  assert.deepEqual(await admin.listTopics(), [])
  await admin.disconnect()
}

test("a client's id steers no terminal that shows the broker's log", { timeout }, async () => {
  await using shell = await Shell.open()
  using broker = await start(shell, 'waymark-broker', 'pipe')
  const log = text(broker.child.stdout ?? assert.fail())
  await beRefused(broker.port, 'shop\x7f\x85\x9b\u2028\u202e\u2066')
  assert.equal(await broker.stop(), 0)
  assert.ok((await log).includes('shop\\u007f\\u0085\\u009b\\u2028\\u202e\\u2066'))
})

for (const command of ['waymark', 'waymark-broker']) {
  test(`${command} serves when the readers of its output are gone`, { timeout }, async () => {
    await using shell = await Shell.open()
    using served = await start(shell, command, 'pipe')
    served.child.stdout?.destroy()
    served.child.stderr?.destroy()
    if (command === 'waymark-broker') await beRefused(served.port, 'shop')
    assert.equal(await served.stop(), 0)
  })

  test(`${command} serves with its log on a full disk`, onLinux, async t => {
    await using shell = await Shell.open()
    const full = openSync(FULL, 'w')
    t.after(() => closeSync(full))
    using served = await start(shell, command, full)
    if (command === 'waymark-broker') await beRefused(served.port, 'shop')
    assert.equal(await served.stop(), 0)
  })

  test(`${command} ends although its log's reader stalls`, onLinux, async () => {
    await using shell = await Shell.open()
    const store = '{ dataDir: data, objectStore: "memory:log", shards: 1 }'
    const isBroker = command === 'waymark-broker'
    writeFileSync(
      shell.path('c'),
      isBroker ? `{ listen: { port: 0 }, metastore: ${store} }` : store,
    )
    await shell.out(`
      mkfifo log; exec 3<>log; dd if=/dev/zero of=log oflag=nonblock bs=1 2>/dev/null || :
      ${isBroker ? command : 'waymark serve'} -c c >log &
      until [ -d data/log ]; do sleep 0.1; done; kill $!; wait $!`)
  })
}

test('a result that cannot be printed is a failure', onLinux, async () => {
  await using shell = await Shell.open()
  const { code, err } = await shell.run(`waymark-broker --check >${FULL}`)
  assert.equal(code, 1)
  assert.match(err, /^waymark-broker: .*ENOSPC/)
  assert.equal((await shell.run(`waymark-broker -c absent 2>${FULL}`)).code, 2)
  assert.equal((await shell.run(`waymark serve -c absent 2>${FULL}`)).code, 2)
})
