/** One case in a process of its own, so that its memory is its own and it can be ended. */
import { CASES, type CaseName } from './cases.ts'
import { Scene } from './scene.ts'

const [name, settings] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
process.send?.(await CASES[name as CaseName](await Scene.of(JSON.parse(settings))))
