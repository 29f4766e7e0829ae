/** Helpers for the command `waymark-broker`: its config, its paths and its log. */

export { firstSignal } from '../../shared/system/signals.ts'
export { exitAfterLog, streamLogger } from '../base/lines-logger.ts'
export { printable, printableJson } from '../base/printable.ts'
export { hasData } from '../options/directories.ts'
export { checkOptions as checkMetastoreOptions } from '../options/options.ts'
export { BROKER_DATA, ConfigFile } from './config-file.ts'
export { pathFrom } from './paths.ts'
