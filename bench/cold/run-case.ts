/** One case in a process of its own, so that its memory is its own and it can be ended. */
import { CASES } from './cases.ts'
import { Scene } from './scene.ts'

const { workload, ...settings } = JSON.parse(process.argv[2])
const [, run] = CASES[workload]
process.on('disconnect', () => process.exit(1))
process.send?.(await run(await Scene.of(settings)))
