/**
 * Logs in at a steady rate, each time with a new connection and a whole handshake. logins.ts starts
 * it. One message begins the logins; the next ends them, and is answered with their rate.
 */
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Login } from '../../test/support/login.ts'
import { WireClient } from '../../test/support/wire-client.ts'

const LOGINS_A_SECOND = 100

type Settings = { address: string; login: Login; isSmall: boolean }
const { address, login, isSmall } = JSON.parse(process.argv[2]) as Settings

/** @returns the logins a second */
async function logInUntil(end: Promise<unknown>): Promise<number> {
  const logins: Promise<void>[] = []
  const startedAt = performance.now()
  for (let isOver = false; !isOver; ) {
    logins.push(WireClient.connect(address, login).then(client => client.close()))
    const dueAt = startedAt + (1000 * logins.length) / LOGINS_A_SECOND
    const due = sleep(Math.max(0, dueAt - performance.now()), false)
    isOver = await Promise.race([end.then(() => true), due])
  }
  await Promise.all(logins)
  return (1000 * logins.length) / (performance.now() - startedAt)
}

// A login costs this client more CPU time than the broker. Real clients have cores of their own.
// The small mode runs beside other tests, which would starve a login beyond its time limit.
if (!isSmall) setPriority(constants.priority.PRIORITY_LOW)
process.on('disconnect', () => process.exit())
process.send?.('ready')
for (;;) {
  await once(process, 'message')
  process.send?.('begun')
  process.send?.(await logInUntil(once(process, 'message')))
}
