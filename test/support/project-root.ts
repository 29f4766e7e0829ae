/** Finds the files that the build does not copy: compiled tests are in a folder of their own. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The folder of package.json. */
export const projectRoot: string = rootFrom(import.meta.dirname)

function rootFrom(folder: string): string {
  return existsSync(join(folder, 'package.json')) ? folder : rootFrom(dirname(folder))
}
