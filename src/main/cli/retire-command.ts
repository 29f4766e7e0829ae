/** The work of `waymark retire` and `waymark-broker retire`. */
import { Metastore } from '../api/metastore.ts'
import { SILENT } from '../base/logger.ts'
import type { MetastoreOptions } from '../options/options.ts'

export interface RetireFlags {
  readonly cancel?: true
  readonly force?: true
  readonly dryRun?: true
}

/** @returns the ids of the related clusters that are left */
export function retireAsCommand(
  options: MetastoreOptions,
  clusterId: string,
  { force, dryRun }: RetireFlags,
  warn: (message: string) => void,
): Promise<string[]> {
  const logger = { ...SILENT, warn: (_: object, message: string) => warn(message) }
  const how = { strict: true, force: force === true, dryRun: dryRun === true }
  return Metastore.retire({ ...options, logger }, clusterId, how)
}
