/** One process's way to its volume: calls take time, may be the process's last, and may fail. */
import type { Dice } from '../../support/dice.ts'
import type { Host } from '../nodes/host.ts'
import { SystemCalls } from './system-calls.ts'
import { fail, type Volume } from './volume.ts'

/** The path or descriptor comes first. */
export type CallArguments = [target: string | number, ...rest: unknown[]]

const SYNCS: ReadonlySet<string> = new Set(['fsync', 'fdatasync'])
/** These need no disk, and never fail. */
const HARMLESS: ReadonlySet<string> = new Set(['close', 'fstat', 'exists', 'statfs'])
const LATENCY_MS_MAX = 1

export interface DiskCall {
  readonly name: string
  readonly path: string
  readonly isSync: boolean
}

export class DiskAccess {
  readonly #calls: SystemCalls
  readonly #host: Host
  readonly #dice: Dice
  readonly #fails: (call: DiskCall) => boolean

  /** @param fails is told of each call that needs the disk, and decides whether it gets EIO */
  constructor(volume: Volume, host: Host, dice: Dice, fails: (call: DiskCall) => boolean) {
    this.#calls = new SystemCalls(volume)
    this.#host = host
    this.#dice = dice
    this.#fails = fails
  }

  static has(name: string): boolean {
    return name in SystemCalls.prototype
  }

  /** A blocking call. */
  now(name: string, args: CallArguments): unknown {
    const calls = this.#calls
    const path = calls.pathOf(args[0])
    try {
      if (!HARMLESS.has(name)) this.#expectSuccess({ name, path, isSync: SYNCS.has(name) }, args)
      return Reflect.apply(Reflect.get(calls, name), calls, args)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === undefined) throw error
      const message = `${code}: ${name} '${path}'`
      throw Object.assign(error as Error, { message, syscall: name, path })
    }
  }

  /** An asynchronous call. It never settles if the process ends first. */
  async later(name: string, args: CallArguments): Promise<unknown> {
    const host = this.#host
    await new Promise<void>(resolve => {
      if (host.takesEffect()) host.later(this.#dice.between(0.02, LATENCY_MS_MAX), resolve)
    })
    const result = this.now(name, args)
    const [fd] = args
    // With O_DSYNC the bytes reach the page cache first, and the write fails if their sync does.
    if (name === 'write' && this.#calls.syncsWrites(fd as number)) await this.later('fsync', [fd])
    return result
  }

  #expectSuccess(call: DiskCall, [fd]: CallArguments): void {
    const fails = this.#fails(call)
    // The rest of a dying process's event must change nothing.
    if (this.#host.isDying) fail('EIO')
    if (!fails) return
    if (call.isSync) {
      const percent = this.#dice.pick([0, 0, 50])
      this.#calls.failSync(fd as number, () => this.#dice.chance(percent))
    }
    fail('EIO')
  }
}
