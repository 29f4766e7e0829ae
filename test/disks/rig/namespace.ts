/**
 * A mount namespace of a test's own. The test stays outside, and runs commands in it.
 *
 * Invariants
 *  1. No mount propagates to the machine.
 *  2. One process holds the namespace, and ends when its input does. So the kernel unmounts
 *     everything and frees the loop devices, however the test ends.
 */
import { type ChildProcess, type StdioOptions, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'

export const FILE_SYSTEMS = ['ext4', 'xfs', 'btrfs'] as const
export type FileSystem = (typeof FILE_SYSTEMS)[number]

const UNSHARE = ['--mount', '--propagation', 'private']
const PACKAGES = { ext4: 'e2fsprogs', xfs: 'xfsprogs', btrfs: 'btrfs-progs' }
const COMMAND_MS_MAX = 120_000

/** Why this machine cannot mount images of the file system. Undefined: it can. */
export function whyNoDisks(type: FileSystem): string | undefined {
  if (process.platform !== 'linux') return 'real file systems need Linux'
  if (spawnSync('unshare', [...UNSHARE, 'true']).status !== 0) {
    return 'real file systems need root, to make a mount namespace'
  }
  const device = ['/dev/loop-control', '/dev/fuse'].find(path => !existsSync(path))
  if (device !== undefined) return `real file systems need ${device}`
  if (spawnSync('sh', ['-c', `command -v mkfs.${type}`]).status !== 0) {
    return `${type} needs the package ${PACKAGES[type]}`
  }
  const isKnown = readFileSync('/proc/filesystems', 'utf8').includes(`\t${type}\n`)
  return isKnown ? undefined : `the kernel has not loaded ${type}`
}

export class Namespace implements AsyncDisposable {
  readonly #holder: ChildProcess

  private constructor(holder: ChildProcess) {
    this.#holder = holder
  }

  static async open(): Promise<Namespace> {
    const holder = spawn('unshare', [...UNSHARE, 'sh', '-c', 'echo ready; read line'], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    await once(holder.stdout, 'data')
    return new Namespace(holder)
  }

  spawn(command: readonly string[], stdio: StdioOptions): ChildProcess {
    return spawn('nsenter', ['--target', `${this.#holder.pid}`, '--mount', ...command], { stdio })
  }

  /** @param descriptor becomes descriptor 3 of the command. @returns its output */
  async run(command: readonly string[], descriptor?: number): Promise<string> {
    const child = this.spawn(command, ['ignore', 'pipe', 'pipe', descriptor ?? 'ignore'])
    const killer = setTimeout(() => child.kill('SIGKILL'), COMMAND_MS_MAX)
    const outputs = [child.stdout, child.stderr].map(stream => (stream ? text(stream) : ''))
    const [[code], out, err] = await Promise.all([once(child, 'exit'), ...outputs])
    clearTimeout(killer)
    if (code !== 0) throw new Error(`${command.join(' ')} ended with ${code}: ${err}`)
    return String(out)
  }

  /** The name of a path of the namespace for the test's own asynchronous calls. */
  reach(path: string): string {
    return `/proc/${this.#holder.pid}/root${path}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const exited = once(this.#holder, 'exit')
    this.#holder.stdin?.end()
    await exited
  }
}
