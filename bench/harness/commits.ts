/** Builds of this repository's commits. Each is made once, with the checkout's node_modules. */
import { execFile, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rename, rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/** This module is compiled into a folder below the package's root. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
/** Below the root, so that a build finds the dependencies. */
const BUILDS = '.build-commits'

export class Commit {
  /** The home of its build, once make() has resolved. */
  readonly folder: string
  readonly #id: string
  readonly #root: string

  private constructor(id: string, root: string) {
    this.#id = id
    this.#root = root
    this.folder = join(root, BUILDS, id)
  }

  /** @param name an id, a tag, a branch, or the like of `HEAD~2`. Undefined: git knows none. */
  static find(name: string, root: string = ROOT): Commit | undefined {
    const args = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`]
    const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
    return status === 0 ? new Commit(stdout.trim(), root) : undefined
  }

  /** The folder gets its name only when the build is whole. */
  async make(): Promise<void> {
    if (existsSync(this.folder)) return
    console.log(`Building ${this.#id.slice(0, 8)} once, in ${BUILDS}.`)
    await mkdir(join(this.#root, BUILDS), { recursive: true })
    const unfinished = await mkdtemp(`${this.folder}-`)
    try {
      await this.#buildIn(unfinished)
      await rename(unfinished, this.folder)
    } catch (error) {
      // Another run may have been quicker.
      if (!existsSync(this.folder)) throw error
    } finally {
      await rm(unfinished, { recursive: true, force: true })
    }
  }

  async #buildIn(folder: string): Promise<void> {
    const run = promisify(execFile)
    const archive = join(folder, 'source.tar')
    await run('git', ['archive', '--output', archive, this.#id], { cwd: this.#root })
    await run('tar', ['-xf', archive], { cwd: folder })
    await rm(archive)
    // Biome refuses to check a project that has a second root configuration below it.
    await rm(join(folder, 'biome.json'), { force: true })
    // The commit's broker must import the commit's store.
    await mkdir(join(folder, 'node_modules'))
    await symlink('..', join(folder, 'node_modules/waymark'))
    await run('npm', ['run', 'build'], { cwd: folder })
  }
}
