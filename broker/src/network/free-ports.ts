/** Finds ports for servers whose addresses are needed early, and again after a restart. */
import { randomInt } from 'node:crypto'
import { Listener } from './listener.ts'

/** Below the ports that systems give out, so that no other socket gets one while it is unused. */
const PORTS = { from: 10_000, to: 32_768 } as const
const ATTEMPTS_MAX = 1000

/** Different ports that nothing listens on at 127.0.0.1. @throws the error of the system */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>()
  for (let attempt = 1; ports.size < count; attempt++) {
    const port = randomInt(PORTS.from, PORTS.to)
    try {
      await Listener.expectFree({ host: '127.0.0.1', port })
      ports.add(port)
    } catch (error) {
      const isTaken = (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
      if (!isTaken || attempt >= ATTEMPTS_MAX) throw error
    }
  }
  return [...ports]
}
