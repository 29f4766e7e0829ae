/** A bucket of S3, or of a service with the same protocol. */

/** The AWS SDK finds missing options itself: in the environment, profiles and roles. */
export interface S3Options {
  /** URL of a service other than AWS, for example 'http://127.0.0.1:9000'. */
  endpoint?: string
  /** Default: what the SDK finds, or 'us-east-1' when it finds none and there is an endpoint. */
  region?: string
  /** Put the bucket's name into the URL's path, not into its host. Default false. */
  forcePathStyle?: boolean
  /**
   * Never logged, and never part of an error. An object of the AWS SDK may be given: its other
   * fields are ignored, so it is not renewed when it expires.
   */
  credentials?: {
    accessKeyId: string
    secretAccessKey: string
    /** For temporary credentials. */
    sessionToken?: string
  }
  /**
   * The header x-amz-server-side-encryption of every put, for a bucket whose policy demands it.
   * Default: 'aws:kms' with `kmsKeyId`, else none, and the bucket's own default applies.
   */
  serverSideEncryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse'
  /** ARN, id or alias of the KMS key for every put. A key of another account needs its ARN. */
  kmsKeyId?: string
  /** The 12 digits of an AWS account. S3 refuses every request if another one owns the bucket. */
  expectedBucketOwner?: string
  /**
   * URL of a proxy that takes CONNECT, with its login if it has one: 'http://me:secret@proxy:3128'.
   * Requests to STS go through it too. Default: none, whatever HTTPS_PROXY says.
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
}
