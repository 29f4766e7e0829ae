/**
 * The runtime and the system that Waymark runs on. Only the files of this folder may ask for them:
 * all others call a function here that hides the difference (test/tidy.test.ts).
 */
import { invalidRequest } from '../../codec/errors.ts'

const SYSTEMS: Readonly<Record<string, string | undefined>> = {
  linux: 'Linux',
  darwin: 'macOS',
  win32: 'Windows',
}
const { bun, deno, node } = process.versions

export const IS_LINUX: boolean = process.platform === 'linux'
export const IS_MACOS: boolean = process.platform === 'darwin'
export const IS_WINDOWS: boolean = process.platform === 'win32'
/** Bun and Deno have a version of Node too. */
export const IS_NODE: boolean = bun === undefined && deno === undefined
export const IS_DENO: boolean = deno !== undefined

/** For messages, such as 'Bun 1.4.4 on macOS arm64'. */
export function hostName(): string {
  const runtime = IS_NODE ? `Node ${node}` : IS_DENO ? `Deno ${deno}` : `Bun ${bun}`
  return `${runtime} on ${SYSTEMS[process.platform] ?? process.platform} ${process.arch}`
}

/** @throws INVALID_REQUEST on a system whose locks and syncs Waymark does not know */
export function expectKnownSystem(): void {
  if (SYSTEMS[process.platform] !== undefined) return
  throw invalidRequest(`Waymark runs on Linux, macOS and Windows, not on ${process.platform}`)
}
