/**
 * The store's code, of the build that this process measures. A workload that took a class from
 * `src` would measure this checkout under the name of every build. Even a helper from there would
 * load all of the checkout, which gives shapes to V8 that the measured build then shares.
 */
import type * as Keys from '../../src/codec/keys.ts'
import type * as Uuid from '../../src/codec/uuid.ts'
import type * as Api from '../../src/index.ts'
import { MEASURED, storeModule } from './build-modules.ts'

/** @param name its path below `src`, without an ending */
export function measuredModule<T>(name: string): Promise<T> {
  return storeModule(MEASURED, name)
}

const api = await measuredModule<typeof Api>('index')
const keys = await measuredModule<typeof Keys>('codec/keys')
const uuid = await measuredModule<typeof Uuid>('codec/uuid')

export const Metastore: typeof Api.Metastore = api.Metastore
export type Metastore = Api.Metastore
export const MetastoreError: typeof Api.MetastoreError = api.MetastoreError
export type MetastoreError = Api.MetastoreError
export const ExtentColumns: typeof Api.ExtentColumns = api.ExtentColumns
export type ExtentColumns = Api.ExtentColumns
export const getU32be: typeof Keys.getU32be = keys.getU32be
export const putU32be: typeof Keys.putU32be = keys.putU32be
export const putU64be: typeof Keys.putU64be = keys.putU64be
export const UUID_BYTES: number = uuid.UUID_BYTES
export const formatUuid: typeof Uuid.formatUuid = uuid.formatUuid
