/** A bucket of Google Cloud Storage, or a container of Azure Blob Storage. */

/** Without options, Google's library finds the Application Default Credentials. */
export interface GcsOptions {
  /**
   * URL of the JSON API, without a path. Default: STORAGE_EMULATOR_HOST, else Google's. A URL of
   * plain http means an emulator, which gets no credentials.
   */
  endpoint?: string
  /** Path of a JSON file with credentials. Default: GOOGLE_APPLICATION_CREDENTIALS. */
  keyFile?: string
}

/**
 * Without options, the environment variables of Azure's tools apply:
 * AZURE_STORAGE_CONNECTION_STRING, or AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_KEY or
 * AZURE_STORAGE_SAS_TOKEN. An account without a secret is reached with DefaultAzureCredential.
 * Secrets are never logged, nor part of an error.
 */
export interface AzureOptions {
  /** Name of the storage account. */
  account?: string
  /** URL of the account. Default 'https://{account}.blob.core.windows.net'. */
  endpoint?: string
  accountKey?: string
  /** A shared access signature, with or without its '?'. */
  sasToken?: string
  /** Names account and secret, so it goes with no other field. */
  connectionString?: string
}

/** A part of a bucket. */
export interface CloudLocation<Options> {
  readonly bucket: string
  /** The beginning of every key: empty, or ends with a slash. */
  readonly prefix: string
  readonly options: Options
}
