/** Runs a suite on one build, a round at a time as against.ts orders it. */
import { on } from 'node:events'
import { SUITES } from '../suites.ts'
import type { BuildSettings, Order, SentRound, Stop } from './against.ts'
import { killChildren } from './child.ts'
import type { CommonValues } from './flags.ts'
import { type Case, type Figure, runRound } from './measure.ts'
import type { Run } from './suite.ts'

const settings: BuildSettings = JSON.parse(process.argv[2])
const flags = settings.flags as CommonValues
const orders = on(process, 'message')
const lacks: [string, string][] = []

async function nextOrder(): Promise<Order> {
  return (await orders.next()).value[0]
}

function tell(message: Stop | SentRound): void {
  process.send?.(message)
}

async function measure(...cases: Case[]): Promise<Figure[]> {
  const outlines = cases.map(({ prepare, run, finish, ...outline }) => outline)
  tell({ cases: outlines, lacks: lacks.splice(0) })
  for (;;) {
    const order = await nextOrder()
    if ('figures' in order) return order.figures
    const { answers, ...round } = await runRound(cases[order.at], order.round)
    tell({ ...round, checked: answers.checked, hash: answers.hash })
  }
}

const run: Run = {
  isSmall: flags.small,
  directory: settings.directory,
  hasPeers: false,
  wants: workload => flags.only.includes(workload),
  uses() {},
  lacks: (name, reason) => void lacks.push([name, reason]),
  measure,
  attach() {},
}

process.on('exit', killChildren)
process.on('disconnect', () => process.exit())
await nextOrder()
const { suite } = await SUITES[settings.suite][1]()
await suite.run(run, flags)
tell({ cases: undefined, lacks })
