/** `npm run dev -- <name> [arguments]` runs a task of tasks.js. Without a name it lists them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { TASKS } from './tasks.js'

/** Ends this process too if the command fails. */
async function run(command, args, env) {
  const child = spawn(command, args, { stdio: 'inherit', env: { ...process.env, ...env } })
  // The terminal sends Ctrl-C to the command too, which may need time to clean up.
  process.on('SIGINT', () => {})
  process.on('SIGTERM', () => child.kill())
  const [code] = await once(child, 'exit')
  if (code !== 0) process.exit(code ?? 1)
}

const [name, ...given] = process.argv.slice(2)
if (!Object.hasOwn(TASKS, name)) {
  const list = Object.entries(TASKS).map(([task, { about }]) => `  ${task.padEnd(20)}${about}`)
  console.log(`npm run dev -- <name> [arguments]\n\n${list.join('\n')}`)
  if (name !== undefined) console.error(`\nThere is no task ${name}.`)
  process.exit(name === undefined ? 0 : 2)
}

const { first = ['compile'], build, program, shell, env } = TASKS[name]
const args = [...(TASKS[name].args ?? []), ...given]
for (const script of first) await run('npm', ['run', '--silent', script])
if (build !== undefined) await run(process.execPath, ['scripts/build.js', build])
if (program === undefined) await run('sh', ['-c', `${shell} "$@"`, name, ...args], env)
else await run(process.execPath, ['--enable-source-maps', `.build/${program}`, ...args], env)
