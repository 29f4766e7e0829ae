/**
 * Goal: piscina starts a thread only when the pool asks, a task goes to the thread that was named,
 * and a thread's end costs only its own tasks. These notice a piscina that behaves otherwise.
 * Method: real threads, whose tasks answer with the thread's id, hang or end the thread.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Piscina } from 'piscina'
import { IoPool } from '../../../src/main/threads/io-pool.ts'
import { ThreadPool } from '../../../src/main/threads/thread-pool.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))
const entry = pathToFileURL(join(directory, 'entry.cjs'))
await writeFile(
  entry,
  `let begun = 0
  module.exports = ({ does }) => {
    if (does === 'exit') process.exit(3)
    if (does === 'hang') return new Promise(() => {})
    return [require('node:worker_threads').threadId, ++begun]
  }`,
)
const POLICY = { youngGenerationMb: 4, idleMs: 3_600_000, kept: () => 0 }

function newPool(t: TestContext) {
  const failures: boolean[] = []
  const onFailure = (_: unknown, wasReady: boolean): number => failures.push(wasReady)
  const pool = new ThreadPool<{ does?: string }, number[]>({ ...POLICY, entry, onFailure })
  t.after(() => pool.close())
  return { pool, failures }
}

test('a task goes to its thread, in its order, and close() waits for it', async t => {
  let started = 0
  const count = (): number => started++
  process.on('worker', count)
  t.after(() => process.off('worker', count))
  const { pool, failures } = newPool(t)
  pool.grow(2)
  const [first, second] = pool.serving
  const [a, b] = [first.worker.threadId, second.worker.threadId]
  const answers = [second, first, second, second].map(thread => pool.run(thread, {}))
  await pool.close()
  assert.deepEqual((await Promise.all(answers)).flat(), [b, 1, a, 1, b, 2, b, 3])
  assert.deepEqual([started, first.worker.threadId, second.worker.threadId], [2, -1, -1])
  assert.deepEqual(failures, [])
})

test('a thread that dies fails its own tasks and later ones, and is not replaced', async t => {
  const { pool, failures } = newPool(t)
  const [dying, other] = [pool.start(), pool.start()]
  const lost = ['hang', 'exit'].map(does => assert.rejects(pool.run(dying, { does }), /code: 3/))
  await Promise.all(lost)
  assert.equal(dying.worker.threadId, -1)
  await assert.rejects(pool.run(dying, {}), /code 3/)
  assert.deepEqual(await pool.run(other, {}), [other.worker.threadId, 1])
  assert.deepEqual([[...pool.serving], failures], [[other], [true]])
})

test('a task for a thread that cannot load fails with the reason', async () => {
  const pool = new ThreadPool({ ...POLICY, entry: new URL('absent.cjs', entry) })
  await assert.rejects(pool.run(pool.start(), {}), /Cannot find module.*absent/)
  await pool.close()
})

test('threads keep the process alive only while they have tasks', () => {
  const script = `
    import { ThreadPool } from '${import.meta.resolve('../../../src/main/threads/thread-pool.js')}'
    const pool = new ThreadPool({ ...${JSON.stringify(POLICY)}, entry: new URL('${entry}') })
    const [used] = [pool.start(), pool.start()]
    console.log((await pool.run(used, {}))[1])`
  const args = ['--input-type=module', '--eval', script]
  assert.equal(Number(execFileSync(process.execPath, args, { timeout: 60_000 })), 1)
})

test("the I/O pool is one piscina, and leaves piscina's options as they are", async t => {
  const piscinas = new Set<Piscina>()
  const { run } = Piscina.prototype
  t.mock.method(Piscina.prototype, 'run', function (this: Piscina, ...call: [object]) {
    piscinas.add(this)
    Object.freeze(this.options)
    return run.apply(this, call)
  })
  const pool = new IoPool({ type: 'directory', root: tmpdir() }, { min: 2, max: 2 })
  t.after(() => pool.close())
  await pool.run({ type: 'reach', makesDirectory: false })
  assert.deepEqual(
    Array.from(piscinas, ({ threads }) => threads.length),
    [2],
  )
})
