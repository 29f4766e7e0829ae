/** The broker and its buckets, of the build that this process measures: see measured-store.ts. */
import { brokerModule, MEASURED, storeModule } from '../../../bench/harness/build-modules.ts'
import type * as Directory from '../../../src/shared/bucket/stores/directory-object-store.ts'
import type * as Memory from '../../../src/shared/bucket/stores/memory-object-store.ts'
import type * as Api from '../../src/index.ts'

const STORES = 'shared/bucket/stores'
const api = await brokerModule<typeof Api>(MEASURED, 'index')
const directory = await storeModule<typeof Directory>(MEASURED, `${STORES}/directory-object-store`)
const memory = await storeModule<typeof Memory>(MEASURED, `${STORES}/memory-object-store`)

export const Broker: typeof Api.Broker = api.Broker
export type Broker = Api.Broker
export const DirectoryObjectStore: typeof Directory.DirectoryObjectStore =
  directory.DirectoryObjectStore
export const MemoryObjectStore: typeof Memory.MemoryObjectStore = memory.MemoryObjectStore
export type MemoryObjectStore = Memory.MemoryObjectStore
