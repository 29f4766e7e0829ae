/**
 * npm run dev -- sim [--nodes | --slow | --chains | --shared | --slips] --from A --count N: runs the
 * seeds A to A + N - 1, of the Raft core, or of whole nodes: in storms, under a lasting slow
 * condition, under chains of faults, with shared objects, or with an operator's slips.
 * The first that fails ends it, with its transcript in a file. With --failovers
 * it kills a leader of many groups for each seed, and prints how long they were without one.
 */
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { simulateChains } from './chains/simulation.ts'
import { failovers } from './core/failover.ts'
import { SimulationFailure } from './core/failure.ts'
import { simulate } from './core/simulation.ts'
import { simulateNodes } from './nodes/simulation.ts'
import { simulateSlowNodes } from './nodes/slow-play.ts'
import { simulateProcedures } from './shared-objects/procedures/simulation.ts'
import { simulateSharing } from './shared-objects/simulation.ts'

const { values } = parseArgs({
  options: {
    nodes: { type: 'boolean', default: false },
    slow: { type: 'boolean', default: false },
    chains: { type: 'boolean', default: false },
    shared: { type: 'boolean', default: false },
    slips: { type: 'boolean', default: false },
    failovers: { type: 'boolean', default: false },
    from: { type: 'string', default: '1' },
    count: { type: 'string', default: '1000' },
  },
})
const from = wholeNumber('from', values.from)
const count = wholeNumber('count', values.count)

function wholeNumber(name: string, text: string): number {
  const value = Number(text)
  if (Number.isSafeInteger(value) && value > 0) return value
  throw new Error(`--${name} must be a positive whole number, not ${text}`)
}

async function runFailovers(): Promise<void> {
  const settings = { nodes: 3, voters: 3, groups: 64, latencyMs: 2, isIdle: true }
  for (const end of ['killed', 'silent'] as const) {
    for (const stallMsMax of [0, 100]) {
      const found = await failovers(from, count, { ...settings, end, stallMsMax })
      console.log(`${end}, stalls up to ${stallMsMax} ms: ${JSON.stringify(found)}`)
    }
  }
}

async function runSeeds(): Promise<void> {
  const sum: Record<string, number> = {}
  const ofNodes = values.slow ? simulateSlowNodes : values.nodes ? simulateNodes : undefined
  const ofSite = values.shared ? simulateSharing : values.chains ? simulateChains : undefined
  const run = (values.slips ? simulateProcedures : undefined) ?? ofSite ?? ofNodes ?? simulate
  const startedAt = performance.now()
  for (let seed = from; seed < from + count; seed++) {
    const outcome = await run(seed)
    for (const [name, value] of Object.entries(outcome)) sum[name] = (sum[name] ?? 0) + value
  }
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
  console.log(`${count} seeds from ${from} passed in ${seconds} s:`, JSON.stringify(sum))
}

try {
  await (values.failovers ? runFailovers() : runSeeds())
} catch (error) {
  if (!(error instanceof SimulationFailure)) throw error
  const file = join(tmpdir(), `waymark-seed-${error.seed}.txt`)
  writeFileSync(file, `${error.transcript.join('\n')}\n${error.message}\n`)
  console.log(error.message, error.cause)
  console.log(`${error.transcript.slice(-40).join('\n')}\nthe whole transcript: ${file}`)
  process.exitCode = 1
}
