/** A program under Node's permission model, with the flags that docs/getting-started.md names. */
import { join } from 'node:path'

const root = join(import.meta.dirname, '../../..')

const PROGRAM = `
  import { readdirSync } from 'node:fs'
  import { Metastore } from 'waymark'
  import { Broker } from 'waymark/broker'
  const tp = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }
  const options = { dataDir: 'own/data', objectStore: 'file:own/bucket', shards: 1 }
  try {
    const store = await Metastore.open(options)
    const [id] = await store.preregisterObjects(tp, 1)
    await store.objects.put(id, Buffer.from('object'))
    await store.records('notes').put(tp, 'key', Buffer.from('record'))
    await store.flush()
    await store.close()
    const again = await Metastore.open({ ...options, durability: 'os' })
    await again.records('notes').put(tp, 'other', Buffer.from('record'))
    const found = [await again.objects.get(id), await again.records('notes').get(tp, 'key')]
    await again.close()
    process.env.TMPDIR = 'own'
    await (await Broker.start()).close()
    console.log(found.map(bytes => Buffer.from(bytes)).join(' and '), 'are stored')
  } catch (error) {
    const isRefusal = error.code === 'INVALID_REQUEST' && /forbids fsync/.test(error.message)
    if (!isRefusal || readdirSync('own').length > 0) throw error
    console.log('refused, and nothing is written')
  }`

/**
 * @param cwd lies below the project, and has an empty folder `own`
 * @returns the arguments of Node, and what the program must print
 */
export function underPermissionModel(version: string, cwd: string): [args: string[], out: string] {
  const major = Number.parseInt(version, 10)
  const flags = [
    major < 22 ? '--experimental-permission' : '--permission',
    ...['--allow-addons', '--allow-worker', '--no-warnings'],
    ...[`--allow-fs-read=${root}/*`, `--allow-fs-write=${join(cwd, 'own')}/*`],
  ]
  const out = major < 24 ? 'object and record are stored\n' : 'refused, and nothing is written\n'
  return [[...flags, '--input-type=module', '--eval', PROGRAM], out]
}
