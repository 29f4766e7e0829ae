/**
 * The store's classes, of the build that this process measures. A workload that took them from
 * `src` would measure this checkout under the name of every build.
 */
import type * as Api from '../../src/index.ts'
import { MEASURED, storeModule } from './build-modules.ts'

const api = await storeModule<typeof Api>(MEASURED, 'index')

export const Metastore: typeof Api.Metastore = api.Metastore
export type Metastore = Api.Metastore
export const MetastoreError: typeof Api.MetastoreError = api.MetastoreError
export type MetastoreError = Api.MetastoreError
export const ExtentColumns: typeof Api.ExtentColumns = api.ExtentColumns
export type ExtentColumns = Api.ExtentColumns
