/** The build of Waymark that is measured: this one, or that of another checkout. */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

export class Build {
  /** A checkout after `npm run build`; undefined: this build. */
  readonly checkout: string | undefined
  readonly #store: URL
  readonly #broker: URL

  /** @throws Error when the checkout is not built */
  constructor(checkout?: string) {
    this.checkout = checkout && resolve(checkout)
    if (checkout === undefined) {
      this.#store = new URL('../../src/', import.meta.url)
      this.#broker = new URL('../../broker/src/', import.meta.url)
      return
    }
    if (!existsSync(join(checkout, 'dist/index.js'))) {
      throw new Error(`${checkout} has no dist/index.js: run \`npm run build\` there`)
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

  #import<T>(name: string): Promise<T> {
    return import(new URL(`${name}.js`, this.#store).href)
  }
}
