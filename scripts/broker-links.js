/**
 * Points the links of the broker's README to where the manual is: one folder up in a checkout, and
 * in the package next door when waymark-broker is installed. `npm pack` runs it:
 *
 *   node broker-links.js installed   before it reads the page
 *   node broker-links.js checkout    afterwards
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const file = join(import.meta.dirname, '../broker/README.md')
const home = process.argv[2] === 'installed' ? '../waymark/' : '../'
const text = readFileSync(file, 'utf8').replaceAll('](../waymark/', '](../')
writeFileSync(file, text.replaceAll('](../', `](${home}`))
