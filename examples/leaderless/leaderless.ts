/** Runs three brokers on a temporary directory, until Ctrl-C. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'

const firstPort = Number(process.argv[2] ?? 9092)
if (!Number.isInteger(firstPort) || firstPort < 1 || firstPort > 65_530) {
  console.error('usage: leaderless [PORT], where PORT is the first of six ports')
  process.exit(2)
}

const directory = await mkdtemp(join(tmpdir(), 'leaderless-'))
// The example runs both as TypeScript and compiled.
const program = new URL(`./node${extname(import.meta.url)}`, import.meta.url)
const brokers = [1, 2, 3].map(nodeId => fork(program, [directory, `${firstPort}`, `${nodeId}`]))
const exits = brokers.map(broker => once(broker, 'exit'))
const stop = (): void => {
  for (const broker of brokers) broker.kill()
}
process.on('SIGINT', stop).on('SIGTERM', stop)

const listening = Promise.all(brokers.map(broker => once(broker, 'message')))
if (await Promise.race([listening, Promise.race(exits).then(() => false)])) {
  for (const [i, { pid }] of brokers.entries()) {
    console.log(`broker ${i + 1} listens on 127.0.0.1:${firstPort + i}, in process ${pid}`)
  }
} else {
  console.error('A broker has ended during the start.')
  process.exitCode = 1
  stop()
}
await Promise.all(exits)
await rm(directory, { recursive: true })
