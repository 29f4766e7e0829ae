/** The build of Waymark that is measured: this one, or that of another checkout. */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Flag, UsageError } from './flags.ts'
import type { Case } from './measure.ts'

const THIS_BUILD = 'this'

export class Build {
  /** As the command line has it. */
  readonly name: string
  /** A checkout after `npm run build`; undefined: this build. */
  readonly checkout: string | undefined
  readonly #store: URL
  readonly #broker: URL

  /** @throws UsageError when the checkout is not built */
  constructor(checkout: string = THIS_BUILD) {
    this.name = checkout
    this.checkout = checkout === THIS_BUILD ? undefined : resolve(checkout)
    if (checkout === THIS_BUILD) {
      this.#store = new URL('../../src/', import.meta.url)
      this.#broker = new URL('../../broker/src/', import.meta.url)
      return
    }
    if (!existsSync(join(checkout, 'dist/index.js'))) {
      throw new UsageError(`${checkout} has no dist/index.js: run \`npm run build\` there`)
    }
    this.#store = pathToFileURL(join(checkout, 'dist/'))
    this.#broker = pathToFileURL(join(checkout, 'broker/dist/'))
  }

  /** The order for large stores. An older build has no such option, and would refuse it. */
  async order(): Promise<{ writeOrder?: 'partition' }> {
    type Options = Partial<typeof import('../../src/main/options/options.ts')>
    const { isMetastoreOption } = await this.#import<Options>('main/options/options')
    return isMetastoreOption?.('writeOrder') ? { writeOrder: 'partition' } : {}
  }

  store(): Promise<typeof import('../../src/index.ts')> {
    return this.#import('index')
  }

  broker(): Promise<typeof import('waymark/broker')> {
    return import(new URL('index.js', this.#broker).href)
  }

  versions(): Promise<typeof import('../../src/codec/versions.ts')> {
    return this.#import('codec/versions')
  }

  tableOutput(): Promise<typeof import('../../src/shared/tables/table-output.ts')> {
    return this.#import('shared/tables/table-output')
  }

  manifest(): Promise<typeof import('../../src/codec/bucket/manifest.ts')> {
    return this.#import('codec/bucket/manifest')
  }

  toString(): string {
    return this.name
  }

  #import<T>(name: string): Promise<T> {
    return import(new URL(`${name}.js`, this.#store).href)
  }
}

export const BUILD_FLAG: Flag<Build> = {
  about: 'a checkout after `npm run build`',
  value: 'PATH',
  byDefault: new Build(),
  parse: name => new Build(name),
}

export const BUILDS_FLAG: Flag<readonly Build[]> = {
  about: 'checkouts after `npm run build`: they take turns, and are compared with the first',
  value: 'LIST',
  byDefault: [BUILD_FLAG.byDefault],
  parse: text => text.split(',').map(BUILD_FLAG.parse),
}

/** The cases of each build, to be measured together. A lone build needs no name. */
export function casesOfBuilds(
  builds: readonly Build[],
  casesOf: (build: Build, at: number) => Case[],
): Case[] {
  return builds.flatMap((build, at) =>
    casesOf(build, at).map(one => ({ ...one, build: builds.length > 1 ? build.name : undefined })),
  )
}
