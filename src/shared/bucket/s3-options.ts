/** A bucket of S3, or of a service with the same protocol. */

/** An object of the AWS SDK may be given: its other fields are ignored. */
export interface S3Credentials {
  accessKeyId: string
  secretAccessKey: string
  /** For temporary credentials. */
  sessionToken?: string
  /** Only a provider's credentials are renewed. With fixed ones, `open()` logs a warning. */
  expiration?: Date
}

/**
 * The provider is called on the thread that has opened the store: before the first request, five
 * minutes before `expiration` or after half of a shorter time, and with `forceRefresh` when S3
 * rejects the keys. While it fails, or takes over 10 s, the keys that are still valid are used.
 * Calls are a second apart. The AWS SDK's providers call STS with `region`, `proxy` and `caFile`,
 * unless they have their own.
 */
export interface S3CredentialsProvider {
  (options?: { forceRefresh?: boolean }): Promise<S3Credentials>
  /** A provider has no keys. These three are declared for programs that read them. */
  accessKeyId?: never
  secretAccessKey?: never
  sessionToken?: never
}

/** The AWS SDK finds missing options itself: in the environment, profiles and roles. */
export interface S3Options {
  /** URL of a service other than AWS, for example 'http://127.0.0.1:9000'. */
  endpoint?: string
  /** Default: what the SDK finds, or 'us-east-1' when it finds none and there is an endpoint. */
  region?: string
  /** Put the bucket's name into the URL's path, not into its host. Default false. */
  forcePathStyle?: boolean
  /**
   * Fixed keys, or a provider of keys that change, such as those of the AWS SDK's package
   * credential-providers. Never logged, and never part of an error.
   */
  credentials?: S3Credentials | S3CredentialsProvider
  /**
   * The header x-amz-server-side-encryption of every put, for a bucket whose policy demands it.
   * Default: 'aws:kms' with `kmsKeyId`, else none, and the bucket's own default applies.
   */
  serverSideEncryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse'
  /** ARN, id or alias of the KMS key for every put. A key of another account needs its ARN. */
  kmsKeyId?: string
  /** The 12 digits of an AWS account. S3 rejects every request if another one owns the bucket. */
  expectedBucketOwner?: string
  /**
   * URL of a proxy that supports CONNECT, with its credentials if it needs any:
   * 'http://me:secret@proxy:3128'. Requests to STS go through it too. Default: none, whatever
   * HTTPS_PROXY says.
   */
  proxy?: string
  /**
   * Path of a PEM file with the authorities to trust for S3, STS and the proxy, in place of Node's.
   */
  caFile?: string
}

/** A part of a bucket. */
export interface S3Location {
  readonly bucket: string
  /** The beginning of every key: empty, or ends with a slash. */
  readonly prefix: string
  readonly options: S3Options
  /** For an I/O thread: the channel that stands for the provider in `options`. */
  readonly credentialsAt?: string
}

export function areSameKeys(a: S3Credentials, b: S3Credentials): boolean {
  const names = ['accessKeyId', 'secretAccessKey', 'sessionToken'] as const
  return names.every(name => a[name] === b[name])
}
