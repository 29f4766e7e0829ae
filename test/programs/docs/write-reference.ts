/** `npm run dev -- docs:reference`: writes the pages that reference.ts makes. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from '../../main/cli/shell.ts'
import { referencePages } from './reference.ts'

for (const [path, text] of await referencePages()) {
  await writeFile(join(ROOT, path), text)
  console.log(`Wrote ${path}.`)
}
