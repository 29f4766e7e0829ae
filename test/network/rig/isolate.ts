/**
 * Runs a scenario in new network, mount and process namespaces.
 *
 * Invariants
 *  1. The namespaces have no link to the machine's network, and get none of its credentials.
 *  2. The scenario is their first process. When it ends, however it ends, the kernel removes all
 *     their hosts, rules and processes. It ends with its parent, or after LIMIT_MS.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Figures, Job } from '../scenarios.ts'

const PROGRAM = fileURLToPath(new URL('./scenario-process.js', import.meta.url))
const UNSHARE = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const LIMIT_MS = 600_000
/** By program: its package in Debian. */
const PACKAGES = {
  ip: 'iproute2',
  nft: 'nftables',
  vde_switch: 'vde-switch',
  wirefilter: 'vde-wirefilter',
}

/** Why this machine cannot run scenarios. Undefined: it can. */
export function whyNoNetwork(): string | undefined {
  if (process.platform !== 'linux') return 'a kernel network needs Linux'
  const missing = Object.entries(PACKAGES)
    .filter(([program]) => spawnSync('sh', ['-c', `command -v ${program}`]).status !== 0)
    .map(([, name]) => name)
  if (missing.length > 0) return `a kernel network needs the packages ${missing.join(', ')}`
  const { status } = spawnSync('unshare', [...UNSHARE, 'ip', 'tuntap', 'add', 'mode', 'tap'])
  return status === 0
    ? undefined
    : 'a kernel network needs root, to make namespaces and tap devices'
}

/** @param parent gets the scenario's folder for the time of the run */
export async function runScenario(job: Job, parent: string = tmpdir()): Promise<Figures> {
  const folder = await mkdtemp(join(parent, 'waymark-network-'))
  const env = { PATH: process.env.PATH, HOME: folder, AWS_EC2_METADATA_DISABLED: 'true' }
  try {
    const child = spawn('unshare', [...UNSHARE, process.execPath, PROGRAM, JSON.stringify(job)], {
      ...{ cwd: folder, env, timeout: LIMIT_MS },
      killSignal: 'SIGKILL',
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    let figures: Figures | undefined
    child.on('message', message => {
      figures = message as Figures
    })
    const [code, signal] = await once(child, 'close')
    if (figures === undefined) throw new Error(`${job.scenario} has ended with ${code ?? signal}`)
    return figures
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 10 })
  }
}
