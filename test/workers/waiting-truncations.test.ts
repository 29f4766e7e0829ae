/**
 * Goal: truncations share a write only within one thread and gate, each thread gets the responses
 * to its own calls, and all calls of a write share the fate of its rows.
 * Method: scripted requests go through WaitingTruncations and answerShared(), as in the worker's
 * loop. The threads write what they receive into one transcript.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader } from '../../src/codec/bytes.ts'
import { MetastoreError } from '../../src/codec/errors.ts'
import { TP_BYTES } from '../../src/codec/keys.ts'
import { getAnswer, REQUEST, RESPONSE } from '../../src/shared/threads/messages.ts'
import { encodeWrite } from '../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../src/shared/writes/write-kinds.ts'
import type { MainResponses } from '../../src/workers/main-responses.ts'
import type { Request } from '../../src/workers/parked-requests.ts'
import { answerShared } from '../../src/workers/shared-answers.ts'
import { WaitingTruncations } from '../../src/workers/waiting-truncations.ts'
import type { TruncationOutcome } from '../../src/workers/writes/truncation.ts'

type Thread = 'main' | 'a' | 'b'

interface Step {
  readonly from: Thread
  readonly gate?: number
  readonly outcome?: TruncationOutcome
}

const TRUNCATION = encodeWrite(WRITE_KIND.setStartOffset, undefined, out =>
  out.raw(new Uint8Array(TP_BYTES)).varint(5),
)
const REJECTED = new MetastoreError('OUT_OF_RANGE', 'beyond the end')

function outcomeIn(reader: ByteReader): string {
  const outcome = getAnswer(reader, answer => answer.u8() === 1)
  return outcome instanceof MetastoreError ? outcome.code : String(outcome)
}

function describe(to: Thread, record: Uint8Array): string {
  const reader = new ByteReader(record, 'response')
  const [code, _shard, call, _sequence] = [
    reader.u8(),
    reader.varint(),
    reader.varint(),
    reader.varint(),
  ]
  const kind = Object.entries(RESPONSE).find(([, value]) => value === code)?.[0]
  // An attached thread also gets the generation.
  if (to !== 'main') reader.varint()
  const inBlob = (): string => outcomeIn(new ByteReader(reader.blob(), 'answer'))
  if (kind !== 'shared') return `${to}: ${kind} ${call}=${outcomeIn(reader)}`
  const calls = Array.from({ length: reader.varint() }, () => `${reader.varint()}=${inBlob()}`)
  return `${to}: shared ${calls.join(' ')}`
}

/** A call's number is its index among the steps. */
function transcriptOf(steps: readonly Step[], hasRows = true): string[] {
  const lines: string[] = []
  const receiver = (to: Thread) => (record: Uint8Array, wakes?: boolean) =>
    lines.push(describe(to, record) + (wakes ? ', woken' : ''))
  const callers = { main: undefined, a: { respond: receiver('a') }, b: { respond: receiver('b') } }
  const main = {
    send: receiver('main'),
    join: (_shard: number, gate: number) => lines.push(`main: rows of gate ${gate}`),
  } as unknown as MainResponses
  const waiting = new WaitingTruncations({
    runShared: truncations => {
      const requests = truncations.map(({ request }) => request)
      const outcomes = requests.map(({ call }) => steps[call].outcome ?? true)
      const batch = hasRows ? Uint8Array.of(1) : undefined
      answerShared(main, requests, { outcomes, batch, sequence: 7, generation: 3 })
      return outcomes.length
    },
    runAlone: ({ call }) => lines.push(`alone ${call}`),
  })
  for (const [call, { from, gate = 1 }] of steps.entries()) {
    const request = { kind: REQUEST.write, shard: 0, call, caller: callers[from], gate }
    assert.ok(waiting.takes(request as unknown as Request, new ByteReader(TRUNCATION, 'request')))
  }
  waiting.runAll()
  return lines
}

test('two attached threads behind one gate each get their own responses', () => {
  const threads = ['a', 'a', 'b', 'b', 'a'] as const
  assert.deepEqual(transcriptOf(threads.map(from => ({ from }))), [
    'a: proposal 0=true',
    'a: proposal 1=true',
    'main: rows of gate 1',
    'b: proposal 2=true',
    'b: proposal 3=true',
    'main: rows of gate 1',
    'alone 4',
  ])
})

test('truncations that came through different gates share no write', () => {
  assert.deepEqual(transcriptOf([1, 2, 2].map(gate => ({ from: 'a', gate }))), [
    'alone 0',
    'a: proposal 1=true',
    'a: proposal 2=true',
    'main: rows of gate 2',
  ])
})

const mixed = (from: Thread): Step[] => [REJECTED, false, true].map(outcome => ({ from, outcome }))

test('all calls of a write with rows wait for its commit, also a rejected one', () => {
  assert.deepEqual(transcriptOf(mixed('main')), ['main: shared 0=OUT_OF_RANGE 1=false 2=true'])
  assert.deepEqual(transcriptOf(mixed('a')), [
    'a: proposal 0=OUT_OF_RANGE',
    'a: proposal 1=false',
    'a: proposal 2=true',
    'main: rows of gate 1',
  ])
})

test('a write without rows has no commit, so its responses wake the caller', () => {
  const answers = ['answer 0=OUT_OF_RANGE', 'answer 1=false', 'answer 2=true']
  assert.deepEqual(
    transcriptOf(mixed('main'), false),
    answers.map(text => `main: ${text}`),
  )
  assert.deepEqual(
    transcriptOf(mixed('a'), false),
    answers.map(text => `a: ${text}, woken`),
  )
})
