/** The options of the command `waymark-broker`: its flags, then its config, then its defaults. */
import { join } from 'node:path'
import type { Logger, MetastoreOptions } from 'waymark'
import { configReader } from 'waymark/internal'
import { type BrokerOptions, checkOptions } from './options.ts'

const PORT = 9092

export interface Flags {
  readonly config?: string
  readonly port?: number
  readonly dataDir?: string
}

/** @throws MetastoreError INVALID_REQUEST naming the field and its line, or the file */
export async function commandOptions(
  flags: Flags,
  logger: Logger,
  warn: (message: string) => void,
): Promise<BrokerOptions> {
  const { BROKER_DATA, ConfigFile, checkMetastoreOptions, hasData, pathFrom } = await configReader()
  const advice = 'check the path after --config'
  const file =
    flags.config === undefined
      ? undefined
      : new ConfigFile(flags.config, { warn, advice, isBroker: true })
  const located = (check: () => unknown, section?: string): unknown =>
    file === undefined ? check() : file.located(check, section)
  const options = (file?.broker() ?? {}) as BrokerOptions
  located(() => checkOptions(options))

  const named = (options.metastore ?? {}) as Partial<MetastoreOptions>
  const directory = pathFrom('.', flags.dataDir ?? BROKER_DATA, '--data-dir')
  // A config that says where the log lies must say where the bucket is too.
  const needsBucket = named.dataDir !== undefined && flags.dataDir === undefined
  const metastore = {
    dataDir: join(directory, 'metadata'),
    objectStore: needsBucket ? '' : `file:${join(directory, 'bucket')}`,
    ...named,
  }
  if (flags.dataDir !== undefined) {
    metastore.dataDir = hasData(directory, 'dataDir') ? directory : join(directory, 'metadata')
  }
  located(() => checkMetastoreOptions(metastore), 'metastore')

  const listen = { ...options.listen, port: flags.port ?? options.listen?.port ?? PORT }
  // A temporary directory would stay behind after each crash.
  const hasRoom = metastore.dataDir === join(directory, 'metadata')
  if (options.source !== undefined && hasRoom) options.source.dataDir ??= join(directory, 'source')
  return { ...options, listen, metastore: { ...metastore, logger }, logger }
}
