/** Clients that are programs of their own. */
import { spawn, spawnSync } from 'node:child_process'

/** For spawn(): when a test hangs, what it has started ends some time. */
export const BOUNDED = { timeout: 120_000, killSignal: 'SIGKILL' } as const
/** Consumers print this. The words are kcat's. */
export const END_OF_TOPIC = 'Reached end of topic'

export interface ProgramOptions {
  /** For stdin. */
  readonly input?: string | Buffer
  /** Called with each part of its stdout. */
  readonly onOutput?: (chunk: Buffer) => void
  /** Called when it has reached the end of a topic for the first time. */
  readonly onEnd?: (() => void) | undefined
}

/** Runs a program to its end. @returns its stdout @throws Error that has its stderr */
export async function runProgram(
  [program, ...args]: readonly string[],
  { input = '', onOutput, onEnd }: ProgramOptions = {},
): Promise<string> {
  const child = spawn(program, args, BOUNDED)
  const output: Buffer[] = []
  child.stdout.on('data', chunk => {
    output.push(chunk)
    onOutput?.(chunk)
  })
  let errors = ''
  child.stderr.on('data', chunk => {
    const wasAtEnd = errors.includes(END_OF_TOPIC)
    errors += chunk
    if (!wasAtEnd && errors.includes(END_OF_TOPIC)) onEnd?.()
  })
  // It may fail before it has read everything.
  child.stdin.on('error', () => {})
  child.stdin.end(input)
  const code = await new Promise(resolve => child.once('close', resolve))
  if (code !== 0) throw new Error(`${program} ${args.slice(0, 3).join(' ')} failed: ${errors}`)
  return Buffer.concat(output).toString()
}

/** Scripts are not compiled, so they are taken from the sources. Tests run in the root. */
export function pythonCommand(python: string, script: string): string[] {
  // -B: it leaves no bytecode among the sources.
  return [python, '-B', `broker/test/clients/${script}`]
}

export function isInstalled([program, ...args]: readonly string[]): boolean {
  return spawnSync(program, args).status === 0
}
