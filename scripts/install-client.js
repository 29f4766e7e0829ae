/**
 * Installs @platformatic/kafka for the slow tests and the type check, unless it is there already.
 * It is no devDependency, because two of its packages ask for Node 22. They work on Node 20, but
 * every `npm ci` there would begin with warnings.
 *
 * Each run installs into a folder of its own, and then links it, so concurrent runs are safe.
 */
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'

const NAME = '@platformatic/kafka'
const MANIFEST = 'scripts/client'
const CACHE = 'node_modules/.cache'
const LINK = join('node_modules', NAME)

const packageIn = folder => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

function isInstalled() {
  return existsSync(LINK) && packageIn(LINK).version === packageIn(MANIFEST).dependencies[NAME]
}

function install() {
  mkdirSync(CACHE, { recursive: true })
  const folder = resolve(mkdtempSync(join(CACHE, 'waymark-client-')))
  cpSync(MANIFEST, folder, { recursive: true })
  const command = 'npm ci --prefix . --ignore-scripts --no-audit --no-fund --loglevel error'
  const { status } = spawnSync(command, { cwd: folder, shell: true, stdio: ['ignore', 2, 2] })
  if (status !== 0) {
    rmSync(folder, { recursive: true })
    // Most tasks work without the client, also offline.
    console.error(`${NAME} could not be installed, so the tests that import it will fail`)
    return
  }
  mkdirSync(dirname(LINK), { recursive: true })
  symlinkSync(join(folder, LINK), join(folder, 'link'), 'junction')
  renameSync(join(folder, 'link'), LINK)
}

process.chdir(join(import.meta.dirname, '..'))
if (!isInstalled()) install()
