/**
 * Connections through `HTTPS_PROXY` that are kept. The agents of Google's and Azure's SDKs open a
 * tunnel for each request, and wait for it without a limit.
 */
import type { Agent } from 'node:https'
import { STALL_MS } from '../request-watch.ts'
import { agentsFor } from '../s3/s3-agents.ts'

/** By the proxy's URL. Clients come and go with their credentials; the tunnels stay. */
const agents = new Map<string, Agent>()

/** Undefined: the SDK decides how to connect. */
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
