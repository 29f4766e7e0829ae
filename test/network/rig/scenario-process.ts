/** The first process of the namespaces (isolate.ts). It runs one scenario, and sends its figures. */
import { type Job, SCENARIOS } from '../scenarios.ts'

process.on('disconnect', () => process.exit(1))
const job: Job = JSON.parse(process.argv[2])
const figures = await SCENARIOS[job.scenario](job)
process.send?.(figures, () => process.exit(0))
