/**
 * The connections to Google and Azure, direct or through `HTTPS_PROXY`. The SDKs' own agents share
 * no name lookups, hide their pools, open a tunnel for each request, and wait for it forever.
 */
import type { Agent } from 'node:http'
import { STALL_MS } from '../request-watch.ts'
import { agentsFor } from '../s3/s3-agents.ts'

/** By the proxy's URL. Clients come and go with their credentials; the tunnels stay. */
const agents = new Map<string, Agent>()

let direct: ReturnType<typeof agentsFor> | undefined

/** Undefined: the SDKs differ on what the environment means for this URL, so the SDK decides. */
export async function cloudAgentFor(url: string): Promise<Agent | undefined> {
  const { protocol, hostname } = new URL(url)
  if (!isSurelyDirect(hostname)) return await proxyAgentFor(url)
  direct ??= agentsFor({}, STALL_MS)
  return (await direct)[protocol === 'https:' ? 'httpsAgent' : 'httpAgent']
}

/** Whether both SDKs would connect to the host without a proxy. */
function isSurelyDirect(hostname: string): boolean {
  const { env } = process
  const variables = ['HTTPS_PROXY', 'HTTP_PROXY', 'ALL_PROXY']
  if (!variables.some(name => env[name] || env[name.toLowerCase()])) return true
  const rules = (env.NO_PROXY ?? env.no_proxy ?? '').split(',').map(rule => rule.trim())
  return rules.some(rule => (rule.startsWith('.') ? hostname.endsWith(rule) : hostname === rule))
}

/** Undefined unless both SDKs would use `HTTPS_PROXY` for the URL. */
export async function proxyAgentFor(url: string): Promise<Agent | undefined> {
  const { env } = process
  const proxy = env.HTTPS_PROXY || env.https_proxy || ''
  const { protocol, hostname } = new URL(url)
  if (protocol !== 'https:' || !/^https?:\/\//i.test(proxy) || !URL.canParse(proxy))
    return undefined
  if (mayBeExempt(hostname, `${env.NO_PROXY ?? ''},${env.no_proxy ?? ''}`)) return undefined
  const { httpsAgent } = await agentsFor({ proxy }, STALL_MS)
  if (!agents.has(proxy)) agents.set(proxy, httpsAgent)
  return agents.get(proxy)
}

/** The SDKs read `NO_PROXY` in different ways. This is true for a host that either would exempt. */
function mayBeExempt(hostname: string, rules: string): boolean {
  return rules
    .split(',')
    .map(rule =>
      rule
        .trim()
        .toLowerCase()
        .replace(/^\*?\./, ''),
    )
    .some(rule => rule !== '' && (hostname.endsWith(rule) || rule.includes(`//${hostname}`)))
}
