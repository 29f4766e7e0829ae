/** A checkout of some release with its compiled files, and the modules that it offers. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const ROOT = join(import.meta.dirname, '../../../..')

interface Manifest {
  readonly name: string
  readonly version: string
  readonly bin: Readonly<Record<string, string>>
  readonly exports: Readonly<Record<string, { default: string }>>
}

/** Files are named as in the packages, from the checkout's root: `broker/dist/cli.js`. */
export class Release {
  readonly checkout: string
  readonly version: string
  /** The file of each module, by the name that programs import. */
  readonly modules: Map<string, string> = new Map()
  /** The file of each command, by its package and its name. */
  readonly bins: Map<string, string> = new Map()

  /**
   * @param checkout after `npm run build`; by default this one, as it is compiled for the tests
   * @param version for 0.2.0, whose package.json says 0.1.0
   */
  constructor(checkout: string = ROOT, version?: string) {
    this.checkout = checkout
    this.version = version ?? this.#manifestIn('.').version
    for (const folder of ['.', 'broker']) {
      if (!existsSync(join(checkout, folder))) continue
      const { name, bin, exports } = this.#manifestIn(folder)
      for (const [path, target] of Object.entries(exports)) {
        if (path === './internal' || path === './package.json') continue
        this.modules.set(name + path.slice(1), join(folder, target.default))
      }
      for (const [command, file] of Object.entries(bin)) {
        this.bins.set(`${name} ${command}`, join(folder, file))
      }
    }
  }

  sourceOf(file: string): string {
    return join(this.checkout, file.replace('dist/', 'src/').replace(/\.js$/, '.ts'))
  }

  compiled(file: string): string {
    const isThisOne = this.checkout === ROOT
    return join(this.checkout, isThisOne ? `.build/${file.replace('dist/', 'src/')}` : file)
  }

  has(file: string): boolean {
    return existsSync(this.compiled(file))
  }

  load<Module>(file: string): Promise<Module> {
    return import(pathToFileURL(this.compiled(file)).href)
  }

  /** Every match in the source files of both packages. */
  search(pattern: RegExp): RegExpMatchArray[] {
    const folders = ['src', 'broker/src'].map(name => join(this.checkout, name)).filter(existsSync)
    return folders.flatMap(folder =>
      readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter(name => name.endsWith('.ts'))
        .flatMap(name => [...readFileSync(join(folder, name), 'utf8').matchAll(pattern)]),
    )
  }

  #manifestIn(folder: string): Manifest {
    return JSON.parse(readFileSync(join(this.checkout, folder, 'package.json'), 'utf8'))
  }
}
