/**
 * The one place that loads the AWS SDK; other modules import only its types. It is slow to load,
 * and other buckets do not need it. The SDK is CommonJS, which import() would have to scan first.
 */
import { createRequire } from 'node:module'

interface Packages {
  '@aws-sdk/client-s3': typeof import('@aws-sdk/client-s3')
  '@aws-sdk/lib-storage': typeof import('@aws-sdk/lib-storage')
  '@smithy/core/config': typeof import('@smithy/core/config')
}

export function loadAws<Name extends keyof Packages>(name: Name): Packages[Name] {
  return createRequire(import.meta.url)(name)
}
