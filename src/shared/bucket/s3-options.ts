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
}

/** A part of a bucket. */
export interface S3Location {
  readonly bucket: string
  /** The beginning of every key: empty, or ends with a slash. */
  readonly prefix: string
  readonly options: S3Options
}
