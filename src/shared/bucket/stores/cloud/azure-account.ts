/**
 * Which storage account of Azure is meant, and with which secret: by options, else by variables.
 */
import { invalidRequest } from '../../../../codec/errors.ts'
import type { AzureOptions } from '../../cloud-options.ts'

export type AzureAccount =
  | { readonly connectionString: string }
  | { readonly url: string; readonly account: string; readonly accountKey: string }
  /** Without a signature, Azure's library finds an identity. */
  | { readonly url: string; readonly sasToken: string | undefined }

export const ACCOUNT_NAME: RegExp = /^[a-z0-9]{3,24}$/

/** A secret of the environment is used only for the account that the environment means. */
export function azureAccount(options: AzureOptions, env: NodeJS.ProcessEnv): AzureAccount {
  const variable = (name: string): string | undefined => env[`AZURE_STORAGE_${name}`] || undefined
  const hasOptions = Object.keys(options).length > 0
  const connectionString = hasOptions ? options.connectionString : variable('CONNECTION_STRING')
  if (connectionString !== undefined) return { connectionString }

  const { account = variable('ACCOUNT'), endpoint } = options
  if (account === undefined ? endpoint === undefined : !ACCOUNT_NAME.test(account)) {
    throw invalidRequest(
      'a bucket of azblob:// needs the name of its storage account: set azure.account, ' +
        'AZURE_STORAGE_ACCOUNT or AZURE_STORAGE_CONNECTION_STRING',
    )
  }
  const url = endpoint?.replace(/\/$/, '') ?? `https://${account}.blob.core.windows.net`
  const hasSecret = (options.accountKey ?? options.sasToken) !== undefined
  const isOtherAccount = account !== (variable('ACCOUNT') ?? account)
  const { accountKey, sasToken } =
    hasSecret || isOtherAccount
      ? options
      : { accountKey: variable('KEY'), sasToken: variable('SAS_TOKEN') }
  if (accountKey === undefined) return { url, sasToken: sasToken?.replace(/^\?/, '') }
  if (account !== undefined) return { url, account, accountKey }
  throw invalidRequest('the key of a storage account needs azure.account or AZURE_STORAGE_ACCOUNT')
}
