/**
 * Keeps the host's preloaded modules out of Waymark's threads. Node would run them again in each
 * one, where a module that listens on a port or changes the directory fails.
 *
 * Yarn's Plug'n'Play hooks do run there, because no package is found without them.
 */

export interface ThreadOptions {
  /** Undefined: the thread inherits the options of the process. */
  readonly execArgv?: string[]
  readonly env?: Record<string, string>
}

const PRELOAD = /^(-r|--require|--import|--loader|--experimental-loader)$/
/** The hooks of Yarn's Plug'n'Play: without them a thread finds no package. */
const PNP_HOOK = /(^|[/\\])\.pnp\.(c?js|loader\.mjs)$/
/**
 * The options that go on to a thread whose options are given. Most others are of the whole process
 * or of V8: they hold anyway, and Node refuses them for a thread.
 */
const KEPT_WITH_VALUE =
  /^(-C|--conditions|--allow-fs-(read|write)|--dns-result-order|--disable-warning)$/
const KEPT_SWITCHES = [
  /^--((experimental-)?permission|allow-.+|no-addons)$/,
  /^--(preserve-symlinks(-main)?|enable-source-maps|no-warnings|no-deprecation)$/,
  /^--(use-env-proxy|tls-(min|max)-v[\d.]+|no-network-family-autoselection)$/,
]

export function threadOptions(
  execArgv: readonly string[] = process.execArgv,
  { NODE_OPTIONS = '', ...env }: NodeJS.ProcessEnv = process.env,
): ThreadOptions {
  if (env.WAYMARK_THREAD_PRELOADS === '1') return {}
  const words = [...wordsOf(NODE_OPTIONS), ...execArgv]
  const kept: string[] = []
  let hasPreloads = false
  for (let at = 0; at < words.length; at++) {
    const [written, ...rest] = words[at].split('=')
    const name = written.replaceAll('_', '-')
    if (KEPT_SWITCHES.some(pattern => pattern.test(name)) && !KEPT_WITH_VALUE.test(name)) {
      kept.push(name)
    } else if (PRELOAD.test(name) || KEPT_WITH_VALUE.test(name)) {
      const value = rest.length > 0 ? rest.join('=') : (words[++at] ?? '')
      if (PRELOAD.test(name) && !PNP_HOOK.test(value)) hasPreloads = true
      else kept.push(name, value)
    } else if (name === '--use-system-ca') env.NODE_USE_SYSTEM_CA = '1'
  }
  return hasPreloads ? { execArgv: kept, env: env as Record<string, string> } : {}
}

/** Splits NODE_OPTIONS as Node does: double quotes keep spaces, and in them a backslash escapes. */
function wordsOf(text: string): string[] {
  const words = text.match(/(?:[^ "]|"(?:\\.|[^"\\])*")+/g) ?? []
  return words.map(word =>
    word.replace(/"((?:\\.|[^"\\])*)"/g, (_, quoted: string) => quoted.replace(/\\(.)/g, '$1')),
  )
}
