/** The version of the package that the command is part of. */
import { createRequire } from 'node:module'

export const VERSION: string = createRequire(import.meta.url)('waymark/package.json').version
