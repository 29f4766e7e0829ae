/** A stateless node that serves calls until it is killed, or its parent is gone. */
import { Metastore } from '../../../src/index.ts'
import { expectServing } from './stateless-calls.ts'

process.on('disconnect', () => process.exit(1))
const store = await Metastore.open(JSON.parse(process.argv[2]))
await expectServing(store)
process.send?.((await store.status()).nodeId)
for (;;) await expectServing(store)
