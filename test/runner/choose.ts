/** Which test files a run has, and in which order. Files are named by the paths of their sources. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'

export interface TestFile {
  /** From the project's root, such as test/codec/rows.test.ts. */
  readonly source: string
  /** The comment at its head has the tag `@slow`: whole programs, long loads or long waits. */
  readonly isSlow: boolean
}

export const FOLDERS = { store: 'test', broker: 'broker/test' } as const

/** These begin first among the slow files or among the quick ones, so that no core is idle at the end. */
const LONGEST = [
  'broker/test/bench.',
  'test/programs/bench.',
  'broker/test/moments/',
  'test/simulation/nodes/',
  'test/store/cluster/',
  'test/store/recovery/',
]

/** All test files below these folders: the slow ones, then the others. */
export function testFilesIn(root: string, folders: readonly string[]): TestFile[] {
  const files = folders
    .flatMap(folder => {
      const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      return names.filter(name => name.endsWith('.test.ts')).map(name => join(folder, name))
    })
    .sort()
    .map(source => {
      const [head] = readFileSync(join(root, source), 'utf8').split('*/', 1)
      return { source, isSlow: /^ \* @slow$/m.test(head) }
    })
  const longest = LONGEST.flatMap(start => files.filter(({ source }) => source.startsWith(start)))
  const ordered = [...new Set([...longest, ...files])]
  return [...ordered.filter(({ isSlow }) => isSlow), ...ordered.filter(({ isSlow }) => !isSlow)]
}

/**
 * The files that fit one of the words. A word is a part of a test's path, the path of its compiled
 * file, or the path of a source in src, which stands for the test at the same path.
 * @throws Error for a word that no file fits
 */
export function fitting(
  root: string,
  files: readonly TestFile[],
  words: readonly string[],
): TestFile[] {
  const chosen = words.flatMap(word => {
    const path = relative(root, resolve(root, word))
      .replace(/^\.build\/(.*)\.js$/, '$1.ts')
      .replace(/^(broker\/)?src\/(.*)\.ts$/, '$1test/$2.test.ts')
    // test/log is a folder of the store's tests, and also a part of broker/test/log.
    const below = files.filter(({ source }) => source === path || source.startsWith(`${path}/`))
    const found = below.length > 0 ? below : files.filter(({ source }) => source.includes(word))
    if (found.length === 0) throw new Error(`No test file fits ${word}`)
    return found
  })
  return files.filter(file => chosen.includes(file))
}
