/** `npm run dev -- test:costs [--missing]`: see commitCosts(). */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { commitCosts } from './costs.ts'

const { values } = parseArgs({ options: { missing: { type: 'boolean', default: false } } })
commitCosts(join(import.meta.dirname, '../../..'), values.missing)
