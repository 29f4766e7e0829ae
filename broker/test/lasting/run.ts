/**
 * Plays scenarios, and prints their figures. It exits with 1 if one is beyond its bounds.
 *
 *   npm run dev -- sim:load CASE... [field=value...] [--trace]
 *
 * A case is a name of cases.ts. Each field of scenario.ts can be set, as in `broker=own`.
 */
import { setFlagsFromString } from 'node:v8'
import { V8_FLAGS } from '../../../test/runner/lean.ts'
import { breachesOf, CASES, shown } from './cases.ts'
import { play } from './play.ts'
import { DEFAULTS } from './scenario.ts'

const words = process.argv.slice(2).filter(word => word !== '--trace')
const trace = process.argv.includes('--trace') ? console.log : undefined
const names = words.filter(word => !word.includes('='))
const fields = words.filter(word => word.includes('=')).map(word => word.split('='))
const unknown = [
  ...names.filter(name => !(name in CASES)),
  ...fields.flatMap(([name]) => (name in DEFAULTS ? [] : name)),
]
if (names.length === 0 || unknown.length > 0) {
  if (unknown.length > 0) console.error(`unknown: ${unknown.join(' ')}`)
  console.error(
    `cases: ${Object.keys(CASES).join(' ')}\nfields: ${Object.keys(DEFAULTS).join(' ')}`,
  )
  process.exit(2)
}

function parsed(text: string): unknown {
  if (text === 'true' || text === 'false') return text === 'true'
  return Number.isNaN(Number(text)) ? text : Number(text)
}

// Most of a short run's CPU time would go to the compiler.
for (const flag of V8_FLAGS) setFlagsFromString(flag)
const given = Object.fromEntries(fields.map(([name, text]) => [name, parsed(text)]))
for (const name of names) {
  const chosen = CASES[name]
  const cpuBefore = process.cpuUsage()
  const figures = await play({ ...chosen.scenario, ...given }, trace)
  const { user, system } = process.cpuUsage(cpuBefore)
  const all = Object.entries({ ...figures, cpuS: (user + system) / 1e6 })
  console.log(`${name}: ${all.map(([key, value]) => `${key}=${shown(value)}`).join(' ')}`)
  for (const breach of breachesOf(figures, chosen)) {
    console.log(`  BREACH: ${breach}`)
    process.exitCode = 1
  }
}
