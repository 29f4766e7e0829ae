/** A temporary directory in which tests run the compiled commands as an operator does. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

export const ROOT: string = join(import.meta.dirname, '../../../..')
export const TOKEN = 'an-admin-token-of-the-tests'
const PROGRAMS = {
  waymark: join(ROOT, '.build/src/main/cli/waymark.js'),
  'waymark-broker': join(ROOT, '.build/broker/src/cli.js'),
}
const TIMEOUT_MS = 120_000

export interface Ended {
  code: number | null
  out: string
  err: string
}

/** The option `skip` of a test that needs a program. */
export function without(program: string): false | string {
  return (
    spawnSync('sh', ['-c', `command -v ${program}`]).status !== 0 && `no ${program} in the PATH`
  )
}

export class Shell implements AsyncDisposable {
  readonly directory: string
  readonly env: NodeJS.ProcessEnv
  readonly #children: ChildProcess[] = []

  private constructor(directory: string) {
    this.directory = directory
    this.env = { ...process.env, PATH: `${directory}/.bin:${process.env.PATH}` }
    // They could name a real node.
    for (const name of Object.keys(this.env)) if (name.startsWith('WAYMARK_')) delete this.env[name]
  }

  static async open(): Promise<Shell> {
    const shell = new Shell(await temporaryDirectory())
    await mkdir(shell.path('.bin'))
    for (const [name, program] of Object.entries(PROGRAMS)) {
      const script = `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`
      await writeFile(shell.path(`.bin/${name}`), script, { mode: 0o755 })
    }
    return shell
  }

  path(name: string): string {
    return join(this.directory, name)
  }

  /** Processes that the script starts in the background run until the shell is disposed. */
  async run(script: string): Promise<Ended> {
    const options = { cwd: this.directory, env: this.env, detached: true }
    const child = spawn('bash', ['-eo', 'pipefail', '-c', script], {
      ...options,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    if (/ &(?!&)/.test(script)) this.#children.push(child)
    const timer = setTimeout(() => killGroup(child), TIMEOUT_MS)
    const [[code], out, err] = await Promise.all([
      once(child, 'exit'),
      text(child.stdout),
      text(child.stderr),
    ])
    clearTimeout(timer)
    return { code, out, err }
  }

  /** The output of a script that must succeed. */
  async out(script: string): Promise<string> {
    const { code, out, err } = await this.run(script)
    assert.equal(code, 0, `${script}\n${out}${err}`)
    return out
  }

  async json<T = Record<string, unknown>>(command: string): Promise<T> {
    return JSON.parse(await this.out(`${command} --json`))
  }

  async lines(command: string): Promise<Record<string, unknown>[]> {
    const lines = (await this.out(`${command} --json`)).split('\n').slice(0, -1)
    return lines.map(line => JSON.parse(line))
  }

  /** The command must print nothing but one line on stderr. */
  async fails(command: string, exitCode: number, message: RegExp): Promise<void> {
    const { code, out, err } = await this.run(command)
    assert.deepEqual([code, out], [exitCode, ''], `${command}\n${out}${err}`)
    assert.match(err, /^waymark: .*\n$/)
    assert.match(err, message)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#children) killGroup(child)
    await rm(this.directory, { recursive: true, maxRetries: 5 })
  }
}

function killGroup({ pid }: ChildProcess): void {
  try {
    process.kill(-Number(pid), 'SIGKILL')
  } catch {
    // All of its processes have ended.
  }
}
