/** What the command `waymark-broker` needs to read its config and flags, and to write its log. */

export { printable, printableJson } from '../base/printable.ts'
export { exitAfterLog, streamLogger } from '../cli/logger.ts'
export { hasData } from '../options/directories.ts'
export { checkOptions as checkMetastoreOptions } from '../options/options.ts'
export { BROKER_DATA, ConfigFile } from './config-file.ts'
export { pathFrom } from './paths.ts'
