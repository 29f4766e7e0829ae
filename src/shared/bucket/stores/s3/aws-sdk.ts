/**
 * All that Waymark runs of the AWS SDK. The build puts the SDK itself into this module
 * (scripts/bundle-aws-sdk.js), so other modules may import only its types.
 */
export * as sdk from '@aws-sdk/client-s3'
export { Upload } from '@aws-sdk/lib-storage'
export { loadConfig, NODE_REGION_CONFIG_FILE_OPTIONS } from '@smithy/core/config'
