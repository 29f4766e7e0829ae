/**
 * Points the links that leave the broker's pages to where the docs of Waymark are: one folder up in
 * a checkout, and in the package next door when waymark-broker is installed. `npm pack` runs it:
 *
 *   node broker-links.js installed   before it reads the pages
 *   node broker-links.js checkout    afterwards
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const broker = join(import.meta.dirname, '../broker')
const home = process.argv[2] === 'installed' ? 'waymark/' : ''
const folder = join(broker, 'docs')
const docs = existsSync(folder) ? readdirSync(folder).map(name => `docs/${name}`) : []

for (const page of ['README.md', ...docs.filter(name => name.endsWith('.md'))]) {
  const up = '../'.repeat(page.split('/').length)
  const file = join(broker, page)
  const text = readFileSync(file, 'utf8').replaceAll(`](${up}waymark/`, `](${up}`)
  writeFileSync(file, text.replaceAll(`](${up}`, `](${up}${home}`))
}
