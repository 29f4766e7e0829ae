/** npm run dev -- soak:broker --minutes M --seed S. Ends with 1 after a problem. */
import { parseArgs } from 'node:util'
import { ANY_SEED, numberFlag } from '../chaos/command.ts'
import { runSoak } from './soak-run.ts'

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    seed: { type: 'string', default: ANY_SEED },
  },
})
const durationMs = numberFlag('minutes', values.minutes, 0.2, 24 * 60) * 60_000
const seed = numberFlag('seed', values.seed, 1, 2 ** 31 - 1)
// Exiting kills the broker.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
const { problems, keptIn, counts, verdict } = await runSoak({ seed, durationMs, say: console.log })
const summary = [...counts].map(([name, count]) => `${name}: ${count}`).sort()
console.log([`seed ${seed}:`, ...summary].join('\n  '))
console.log(['Verdict:', ...verdict].join('\n  '))
if (problems.length === 0) console.log('No problem.')
else console.log([`${problems.length} problems; kept in ${keptIn}`, ...problems].join('\n'))
process.exit(problems.length === 0 ? 0 : 1)
