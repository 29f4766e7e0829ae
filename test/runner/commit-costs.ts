/** `npm run dev -- test:costs`: see commitCosts(). */
import { join } from 'node:path'
import { commitCosts } from './costs.ts'

commitCosts(join(import.meta.dirname, '../../..'))
