/** The work of `waymark retire` and `waymark-broker retire`. */
import { retireRelative } from '../api/lineage.ts'
import { SILENT } from '../base/logger.ts'
import { checkOptions, type MetastoreOptions } from '../options/options.ts'

export interface RetireFlags {
  readonly cancel?: true
  readonly force?: true
  readonly dryRun?: true
}

/**
 * As Metastore.retire(), but it refuses the source of every whole copy that lacks its writes.
 * @returns the ids of the related clusters that are left
 */
export function retireAsCommand(
  options: MetastoreOptions,
  clusterId: string,
  { force, dryRun }: RetireFlags,
  warn: (message: string) => void,
): Promise<string[]> {
  const logger = { ...SILENT, warn: (_: object, message: string) => warn(message) }
  const mode = { isCommand: true, isForced: force === true, isDryRun: dryRun === true }
  return retireRelative(checkOptions({ ...options, logger }), clusterId, mode)
}
