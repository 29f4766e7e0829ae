/** SCRAM users are stored, described and deleted; clients log in rightly and wrongly. */

import type { SaslMechanism } from '../../../src/index.ts'
import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { answerChallenge, saltedPassword } from '../../support/login.ts'
import { ALICE } from '../brokers.ts'
import { CLIENT_NONCE } from '../names.ts'
import type { Line, Run } from '../run.ts'
import type { Outcome } from '../wire.ts'
import { several, takeSteps } from './common.ts'

/** By the number that a mechanism has in the requests about users. */
const SCRAM: Readonly<Record<number, SaslMechanism>> = { 1: 'SCRAM-SHA-256', 2: 'SCRAM-SHA-512' }
const SALT = Buffer.from('the salt of all users')
const ITERATIONS = 4096
export const PASSWORD = 'a stored password'

export function credentialOf(name: string, mechanism: number) {
  const sasl = { mechanism: SCRAM[mechanism] ?? SCRAM[1], username: name, password: PASSWORD }
  const salted = saltedPassword(sasl, SALT, ITERATIONS)
  return { name, mechanism, iterations: ITERATIONS, salt: SALT, saltedPassword: salted }
}

/** A new connection to the listener with logins, which has chosen its mechanism. */
export async function handshake(run: Run, mechanism: string): Promise<Line> {
  const line = run.line('login')
  await run.ask('SaslHandshake', { mechanism }, { line, from: 1 })
  return line
}

export function sendToken(run: Run, line: Line, token: string): Promise<unknown> {
  return run.ask('SaslAuthenticate', { authBytes: Buffer.from(token) }, { line })
}

export async function logInPlainly(run: Run, { name, password } = ALICE): Promise<Line> {
  const line = await handshake(run, 'PLAIN')
  await sendToken(run, line, `\0${name}\0${password}`)
  return line
}

/** The user must have a credential of this mechanism. */
export async function logInByScram(
  run: Run,
  user: string,
  mechanism: number,
  password = PASSWORD,
): Promise<Line> {
  const sasl = { mechanism: SCRAM[mechanism], username: user, password }
  const line = await handshake(run, sasl.mechanism)
  const first = `n=${user},r=${CLIENT_NONCE}`
  await sendToken(run, line, `n,,${first}`)
  const reply = (last: Outcome): object => {
    const challenge = String((last as ResponseOf<'SaslAuthenticate'>).authBytes)
    return { authBytes: Buffer.from(answerChallenge(sasl, first, challenge).token) }
  }
  await run.ask('SaslAuthenticate', {}, { line, reply })
  return line
}

export async function users(run: Run): Promise<void> {
  const { dice } = run
  const names = ['a', 'b', 'c'].map(name => run.name(name))
  const anyName = (): string => (dice.chance(7) ? '' : dice.pick(names))
  const anyMechanism = (): number => dice.pick([1, 1, 1, 2, 2, 2, 0, 3])
  const some = <T>(itemOf: () => T): T[] => Array.from({ length: dice.pick([0, 1, 1, 2]) }, itemOf)
  const alter = (): Promise<unknown> =>
    run.ask('AlterUserScramCredentials', {
      deletions: dice.chance(60)
        ? []
        : some(() => ({ name: anyName(), mechanism: anyMechanism() })),
      upsertions: some(() => ({
        ...credentialOf(anyName(), anyMechanism()),
        iterations: dice.pick([4096, 4096, 8192, 16_384, 4095, 16_385]),
      })),
    })
  const describe = (): Promise<unknown> => {
    const named = [...some(anyName), ...several(dice, names, 1)].map(name => ({ name }))
    return run.ask('DescribeUserScramCredentials', { users: dice.pick([null, [], named, named]) })
  }
  await takeSteps(run, 40, [
    [1, alter],
    [1, describe],
  ])
}

export async function logins(run: Run): Promise<void> {
  const user = run.name('user')
  const upsertions = [1, 2].map(mechanism => credentialOf(user, mechanism))
  // Kafka changes only one credential of a user in a request.
  for (const one of upsertions) await run.ask('AlterUserScramCredentials', { upsertions: [one] })
  /** Shows whether the connection is served, or closed. */
  const use = (line: Line): Promise<unknown> => run.ask('DescribeCluster', {}, { line })

  await use(await logInPlainly(run))
  await use(await logInPlainly(run, { ...ALICE, password: 'wrong' }))
  await use(await logInPlainly(run, { ...ALICE, name: 'nobody' }))
  for (const mechanism of [1, 2]) {
    await use(await logInByScram(run, user, mechanism))
    await use(await logInByScram(run, user, mechanism, 'wrong'))
  }
  const tokens = [
    ['PLAIN', `${ALICE.name}\0${ALICE.name}\0${ALICE.password}`],
    ['PLAIN', `other\0${ALICE.name}\0${ALICE.password}`],
    ['PLAIN', 'no token'],
    [SCRAM[1], 'no token'],
    [SCRAM[2], `n,a=other,n=${user},r=${CLIENT_NONCE}`],
  ]
  for (const [mechanism, token] of tokens) {
    const line = await handshake(run, mechanism)
    await sendToken(run, line, token)
    await use(line)
  }

  // Requests out of their order.
  await use(run.line('login'))
  await use(await handshake(run, 'GSSAPI'))
  await run.ask('SaslHandshake', { mechanism: 'PLAIN' }, { line: run.line('login'), version: 0 })
  for (const line of [await logInPlainly(run), run.line('open')]) {
    await run.ask('SaslHandshake', { mechanism: 'PLAIN' }, { line })
    await sendToken(run, line, `\0${ALICE.name}\0${ALICE.password}`)
    await use(line)
  }
}
