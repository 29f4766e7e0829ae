/**
 * The code blocks of a page of the documentation. Marks tell how a test runs them; they are HTML
 * comments, which readers do not see:
 *
 *   <!-- not run: why -->   above a block: it needs a server, or minutes
 *   <!-- js ... -->         code that the page leaves out, for example opening the store
 */

export interface Snippet {
  /** 'text' is what the block before it prints. */
  readonly language: string
  readonly code: string
  readonly isRun: boolean
  /** The name of its file: a JavaScript block begins with `// name.mjs` or `// name.cjs`. */
  readonly file: string | undefined
}

const PIECE = /^<!-- not run: .+ -->$|^<!-- js\n([\s\S]*?)^-->$|^```(\w*)\n([\s\S]*?)^```$/gm

export function snippetsOf(markdown: string): Snippet[] {
  const snippets: Snippet[] = []
  let isRun = true
  for (const [piece, hidden, language, shown] of markdown.matchAll(PIECE)) {
    if (piece.startsWith('<!-- not run')) {
      isRun = false
      continue
    }
    const code = hidden ?? shown
    const [, file] = /^\/\/ (\S+\.[cm]js)\n/.exec(code) ?? []
    snippets.push({ language: language ?? 'js', code, isRun, file })
    isRun = true
  }
  return snippets
}

/** The program of a page: its JavaScript blocks without a file name, one after the other. */
export function programOf(snippets: readonly Snippet[]): string {
  return snippets
    .filter(({ language, file, isRun }) => language === 'js' && file === undefined && isRun)
    .map(({ code }) => code)
    .join('\n')
}
