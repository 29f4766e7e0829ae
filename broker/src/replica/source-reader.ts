/** Opens the metadata of a source, and looks after the directory that has its cached tables. */
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Logger, MetastoreError, ReadReplica } from 'waymark'
import { makeTemporaryDirectory } from 'waymark/internal'
import { TIMER_MS_MAX } from '../base/checks.ts'
import { aboutSource, type SourceOptions } from '../options/source-options.ts'

export interface SourceReader {
  /** It refreshes only when it is asked to. */
  readonly replica: ReadReplica
  close(): Promise<void>
}

/** @throws the errors of ReadReplica.open(), which then name the source; dataDir stays as it was */
export async function openSourceReader(
  source: SourceOptions,
  logger: Logger,
): Promise<SourceReader> {
  const open: Open = dataDir =>
    ReadReplica.open({ ...source, dataDir, logger, refreshIntervalMs: TIMER_MS_MAX })
  try {
    if (source.dataDir === undefined) return await openInTemporary(open)
    const replica = await openIn(source.dataDir, open)
    return { replica, close: () => replica.close() }
  } catch (error) {
    throw aboutSource(error)
  }
}

type Open = (dataDir: string) => Promise<ReadReplica>

async function openInTemporary(open: Open): Promise<SourceReader> {
  const dataDir = await makeTemporaryDirectory('broker-source-')
  try {
    const replica = await open(dataDir)
    return { replica, close: () => replica.close().finally(() => remove(dataDir)) }
  } catch (error) {
    await remove(dataDir)
    throw error
  }
}

/** A restored source has a new cluster id, and the tables of the old one are of no use. */
async function openIn(dataDir: string, open: Open): Promise<ReadReplica> {
  const isNew = !existsSync(dataDir)
  try {
    return await open(dataDir)
  } catch (error) {
    if (!(error instanceof MetastoreError)) throw error
    // After CONFLICT the directory belongs to a broker that was faster.
    if (isNew && error.code !== 'CONFLICT') await remove(dataDir)
    const { replicaOf } = (error.details ?? {}) as { replicaOf?: string }
    if (replicaOf === undefined) throw error
  }
  // A mistyped id fails here, before anything is removed.
  await (await openInTemporary(open)).close()
  for (const name of ['cache', 'replica.json']) await remove(join(dataDir, name))
  return await open(dataDir)
}

function remove(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true })
}
