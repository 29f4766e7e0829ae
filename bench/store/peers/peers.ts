/**
 * The peers that are installed: bench/package.json is a package of its own, so that those who use
 * or build waymark need none of them; servers are programs of the machine.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { machine } from '../../harness/machine.ts'
import { WAYMARK } from '../../harness/measure.ts'
import type { Run } from '../../harness/suite.ts'
import { betterSqlite3 } from './better-sqlite3.ts'
import { classicLevel } from './classic-level.ts'
import type { Contender } from './key-value-store.ts'
import { lmdb } from './lmdb.ts'
import { rocksdb } from './rocksdb.ts'

type Load = (require: NodeJS.Require, isLarge: boolean) => Omit<Contender, 'name' | 'version'>

export const LMDB = 'lmdb'
export const ROCKSDB = '@nxtedition/rocksdb'

const LOAD: Readonly<Record<string, Load>> = {
  [LMDB]: lmdb,
  'classic-level': classicLevel,
  'better-sqlite3': betterSqlite3,
  [ROCKSDB]: rocksdb,
}
/** Those that are in this process, one caller at a time. */
export const EMBEDDED_PEER_NAMES: readonly string[] = Object.keys(LOAD)
/** Those that are replicated over several processes. */
export const ETCD = 'etcd'
export const INSTALL_PEERS = 'npm ci --prefix bench'
/** The folder of bench/package.json, from the compiled copy of this module. */
const FOLDER = new URL('../../../../bench/', import.meta.url)
export const requirePeer: NodeJS.Require = createRequire(new URL('package.json', FOLDER))

const ETCD_SETTINGS = '3 members on loopback, defaults; gRPC, one connection a member'

export function isInstalled(name: string): boolean {
  return existsSync(manifestOf(name))
}

/**
 * The embedded peers among `names` that can be loaded. The set-up names them, and the others.
 * @param settings Waymark's own
 * @param isLarge whether the stores are far larger than their caches
 */
export function loadPeers(
  run: Run,
  names: readonly string[],
  settings: string,
  isLarge = false,
): Contender[] {
  run.uses({ name: WAYMARK, version: machine().version, settings })
  const wanted = EMBEDDED_PEER_NAMES.filter(name => run.hasPeers && names.includes(name))
  return wanted.flatMap(name => {
    try {
      const peer = loadPeer(name, isLarge)
      run.uses({ name, version: peer.version, settings: peer.settings })
      return peer
    } catch (error) {
      run.lacks(name, (error as Error).message.split('\n')[0])
      return []
    }
  })
}

export function loadPeer(name: string, isLarge = false): Contender {
  if (!isInstalled(name)) throw new Error(`the package is not installed. Run \`${INSTALL_PEERS}\`.`)
  return { name, version: versionOf(name), ...LOAD[name](requirePeer, isLarge) }
}

/** The version of an installed package. */
export function versionOf(name: string): string {
  return JSON.parse(readFileSync(manifestOf(name), 'utf8')).version
}

/** Whether etcd is there. The set-up says so too. */
export function findEtcd(run: Run, settings: string = ETCD_SETTINGS): boolean {
  const { stdout } = spawnSync(ETCD, ['--version'], { encoding: 'utf8' })
  const version = /etcd Version: (\S+)/.exec(stdout ?? '')?.[1]
  if (version === undefined)
    run.lacks(ETCD, 'it is not in the PATH. Install the package etcd-server, or a release of etcd.')
  else run.uses({ name: ETCD, version, settings })
  return version !== undefined
}

function manifestOf(name: string): URL {
  return new URL(`node_modules/${name}/package.json`, FOLDER)
}
