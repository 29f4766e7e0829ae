/**
 * rdkafka_performance, the load generator of librdkafka. Debian's librdkafka-dev has its source
 * among the examples, and this file compiles it: it needs a C compiler.
 */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { rdkafkaSettingsOf } from '../../test/support/login.ts'
import {
  type ConsumeLoad,
  LOAD_MS_MAX,
  type LoadGenerator,
  type LoadResult,
  type ProduceLoad,
  type Topic,
} from './load.ts'

const SOURCE = '/usr/share/doc/librdkafka-dev/examples/rdkafka_performance.c'
const HEADERS = '/usr/include/librdkafka'
/** The program is a part of librdkafka's sources. This is what it uses of their own headers. */
const INTERNAL_HEADERS = {
  'rd.h': `#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
#define RD_MIN(a, b) ((a) < (b) ? (a) : (b))
#define RD_MAX(a, b) ((a) > (b) ? (a) : (b))
#define rd_snprintf snprintf
`,
  'rdtime.h': `typedef int64_t rd_ts_t;
static inline rd_ts_t rd_clock(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (rd_ts_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}
`,
}
/** A batch that is not full waits so long for further messages. */
const LINGER_MS = 5
const PRODUCED = /, (\d+) delivered \(offset -?\d+, \d+ failed\) in (\d+)ms/
const CONSUMED = /% (\d+) messages \(\d+ bytes\) consumed in (\d+)ms/

const run = promisify(execFile)

/** Compiles the program. @param folder where it goes. @throws Error that says what is missing */
export async function rdkafka(folder: string): Promise<LoadGenerator> {
  const program = await compile(join(folder, 'rdkafka'))
  const version = /version (\S+)/.exec(await outputOf(program, ['-h']))?.[1] ?? 'unknown'
  return {
    ...{ name: 'rdkafka_performance', version: `librdkafka ${version}` },
    produce(load: ProduceLoad) {
      const { messages, messageBytes, batchMessages, inFlight, isIdempotent = false } = load
      const settings = {
        'linger.ms': batchMessages === 1 ? 0 : LINGER_MS,
        'batch.num.messages': batchMessages,
        'max.in.flight': inFlight,
        'enable.idempotence': isIdempotent,
      }
      const args = ['-P', '-a', '-1', '-s', String(messageBytes), '-c', String(messages)]
      if (load.partitions === 1) args.push('-p', '0')
      return measured(program, load, args, settings, PRODUCED)
    },
    consume(load: ConsumeLoad) {
      const partitions = Array.from({ length: load.partitions }, (_, i) => ['-p', String(i)])
      const args = ['-C', '-o', 'beginning', '-c', String(load.messages), ...partitions.flat()]
      return measured(program, load, args, { 'check.crcs': true }, CONSUMED)
    },
  }
}

async function compile(folder: string): Promise<string> {
  if (!existsSync(SOURCE)) throw new Error(`${SOURCE} is missing: librdkafka-dev`)
  // The program includes '../src/rd.h' too.
  const headers = join(folder, 'src')
  await mkdir(headers, { recursive: true })
  for (const [name, text] of Object.entries(INTERNAL_HEADERS)) {
    await writeFile(join(headers, name), text)
  }
  const program = join(folder, 'rdkafka_performance')
  await run('cc', ['-O2', '-w', '-I', headers, '-I', HEADERS, SOURCE, '-lrdkafka', '-o', program])
  return program
}

async function measured(
  program: string,
  { address, topic, login }: Topic,
  args: readonly string[],
  settings: Readonly<Record<string, unknown>>,
  summary: RegExp,
): Promise<LoadResult> {
  const common = ['-q', '-b', address, '-t', topic]
  // With TLS librdkafka writes a request in parts, and Nagle's algorithm holds the last for 40 ms.
  const secure = login && { ...rdkafkaSettingsOf(login), 'socket.nagle.disable': true }
  const all = { ...settings, ...secure }
  const given = Object.entries(all).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  const output = await outputOf(program, [...common, ...args, ...given])
  const [, messages, elapsedMs] = summary.exec(output) ?? []
  if (messages === undefined) throw new Error(`rdkafka_performance: ${output}`)
  return { messages: Number(messages), elapsedMs: Number(elapsedMs), latenciesMs: [] }
}

/** Also of a program that ends with an error: its output says why. */
async function outputOf(program: string, args: readonly string[]): Promise<string> {
  try {
    const { stdout, stderr } = await run(program, args, { timeout: LOAD_MS_MAX })
    return stdout + stderr
  } catch (error) {
    const { stdout = '', stderr = '', message } = error as Error & Record<string, string>
    return `${stdout}${stderr}${stdout === '' && stderr === '' ? message : ''}`
  }
}
