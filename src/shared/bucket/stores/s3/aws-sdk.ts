/**
 * The one place that loads the AWS SDK; other modules import only its types. It is slow to load,
 * and other buckets do not need it. The SDK is CommonJS, which import() would have to scan first.
 */
import { createRequire } from 'node:module'
import { isNodeOlderThan, nodeVersion } from '../../../system/node-version.ts'

interface Packages {
  '@aws-sdk/client-s3': typeof import('@aws-sdk/client-s3')
  '@aws-sdk/lib-storage': typeof import('@aws-sdk/lib-storage')
  '@smithy/core/config': typeof import('@smithy/core/config')
}

export function loadAws<Name extends keyof Packages>(name: Name): Packages[Name] {
  return createRequire(import.meta.url)(name)
}

const CHECKED = ['@aws-sdk/client-s3', '@aws-sdk/lib-storage', '@smithy/core']
let isChecked = false

/** Emits the process warning WAYMARK_AWS_SDK once: pnpm installs such an SDK without a word. */
export function warnOfUnsupportedSdk(): void {
  if (isChecked) return
  isChecked = true
  const problem = unsupportedSdk(import.meta.url)
  if (problem !== undefined) process.emitWarning(problem, { code: 'WAYMARK_AWS_SDK' })
}

/**
 * Says which installed package of the SDK needs a newer Node, if any. It reads only manifests.
 * @param from the file from which the SDK is resolved
 */
export function unsupportedSdk(from: string): string | undefined {
  try {
    const own = createRequire(from)
    // A pinned client still gets the newest version of its core.
    const ofClient = createRequire(own.resolve(`${CHECKED[0]}/package.json`))
    const manifests = CHECKED.map(name => own(`${name}/package.json`))
    for (const { name, version, engines } of [
      ...manifests,
      ofClient('@aws-sdk/core/package.json'),
    ]) {
      const oldest = /^>=\s*([\d.]+)$/.exec(engines?.node)?.[1]
      if (oldest === undefined || !isNodeOlderThan(oldest)) continue
      return (
        `${name} ${version} needs Node ${oldest} or later, but this is Node ${nodeVersion()}, so ` +
        's3:// may fail. Upgrade Node, or install an older AWS SDK (docs/getting-started.md)'
      )
    }
  } catch {
    // A bundled program may have no manifests. loadAws() reports an SDK that is really missing.
  }
  return undefined
}
