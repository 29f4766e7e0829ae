/**
 * Reference data that is not in the repository. It is in the folder that WAYMARK_REFERENCE names,
 * by default `shared` beside the checkout. docs/inside/contributing.md says what is not tested
 * without it.
 */
import { resolve } from 'node:path'

const FOLDER = process.env.WAYMARK_REFERENCE ?? resolve(import.meta.dirname, '../../../../shared')

export function referenceData(name: string): string {
  return resolve(FOLDER, name)
}
