/** Environment variables in a value of a config, as shells and Compose write them. */
import { invalidRequest } from '../../codec/errors.ts'

const VARIABLE = /\$\$(?=[{(A-Za-z_])|\$(\{[^}]*\}?|[A-Za-z_]\w*)/g
/** A random secret may have a `$`. There a bare name is the whole value, or in capitals. */
const IN_SECRET =
  /\$\$(?=\{)|\$(\{[^}]*\}|(?<=^\$)(?:\{.*|[A-Za-z_]\w*$)|(?<!\$\$)[A-Z][A-Z\d_]{3,}\b)/g
/** Variables of Kubernetes, PowerShell, Windows and templates must not become tokens or paths. */
const FOREIGN =
  /(?<!\$)\$\([\w ./<-]+\)|^\$env:|^%\w+%$|%(?![\dA-F]{2})[A-Z]\w{2,}%|\{\{[^{}]*\}\}|<%[^%]*%>/

/** @param name of the field, for messages */
export function withVariables(text: string, name: string, isSecret: boolean): string {
  const otherForm = `${name} has a variable of another form; write \${NAME} or \${NAME:-default}`
  if (FOREIGN.test(text)) throw invalidRequest(otherForm)
  return text.replace(isSecret ? IN_SECRET : VARIABLE, (_, found?: string) => {
    if (found === undefined) return '$'
    const parts = /^(\w+)(?:(:?[-?])([^$]*))?$/.exec(found.replace(/^\{(.*)\}$/s, '$1'))
    if (parts === null) throw invalidRequest(otherForm)
    const [, variable, operator, otherwise] = parts
    const value = process.env[variable]
    if (value || (value === '' && operator?.length === 1)) return value
    if (operator?.endsWith('-')) return otherwise
    // What follows the `$` of a secret may be the secret.
    const isShown = !isSecret || /^\{|^[A-Z]+(_[A-Z\d]+)+$|^[A-Z]{1,10}$/.test(found)
    const used = isShown ? `the environment variable ${variable}` : 'an environment variable'
    const literal = isSecret ? 'keep a secret with "$" in a file' : 'write $$ for a "$"'
    throw invalidRequest(`${name} uses ${used}; set it to a text that is not empty, or ${literal}`)
  })
}

/** The text that a config needs for a value in which no `$` is a variable. */
export function withoutVariables(text: string): string {
  return text.replace(/\$(?=[{(A-Za-z_])/g, '$$$$')
}
