import type { StorageSharedKeyCredential } from '@azure/storage-blob';
import type { Environment } from '../../../client/proxy.js';
import { type BucketLocation, endpointOf, parseBucketUrl } from '../bucket/bucket-url.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import { StoreLocationError } from '../store.js';
import { AZURE_KIND } from './azure-kind.js';

/*
 * Works out the container, the storage account and the endpoint of an `az://` URL, from the URL
 * itself and from the `AZURE_STORAGE_*` variables.
 */

/** Valid names of storage accounts. The name is checked because it becomes part of a host name. */
const ACCOUNT = /^[a-z0-9]{3,24}$/;
/** The host of an account's service, in any of Azure's clouds. */
const ACCOUNT_HOST = /^([a-z0-9]+)\.blob\.core\./;

/** A container in Azure Blob Storage, and how to reach it. */
export interface AzureLocation extends BucketLocation {
  /** Undefined if only the endpoint is given. */
  readonly account: string | undefined;
  /** URL of the account's service. */
  readonly endpoint: URL;
}

/** What AZURE_STORAGE_CONNECTION_STRING says. */
export interface Connection {
  readonly account: string | undefined;
  readonly endpoint: string;
  readonly key: StorageSharedKeyCredential | undefined;
  readonly signature: string | undefined;
}

/**
 * Parses `az://CONTAINER/PREFIX?account=NAME&endpoint=URL`. What the URL does not say is taken from
 * the environment.
 * @throws StoreLocationError; StoreError if the SDK is not installed
 */
export function parseAzureLocation(text: string, environment: Environment): AzureLocation {
  const { location, options } = parseBucketUrl(text, AZURE_KIND);
  const connection = connectionOf(environment);
  const account =
    options.get('account') ??
    (connection === undefined
      ? environment.AZURE_STORAGE_ACCOUNT || undefined
      : connection.account);
  if (account !== undefined && !ACCOUNT.test(account)) {
    throw new StoreLocationError(`"${account}" cannot be the name of a storage account`);
  }
  if (connection?.account !== undefined && connection.account !== account) {
    const message = `AZURE_STORAGE_CONNECTION_STRING is for the account ${connection.account}, not for ${account}`;
    throw new StoreLocationError(message);
  }
  const configured = () => connection?.endpoint ?? environment.AZURE_STORAGE_SERVICE_ENDPOINT;
  const endpoint = endpointOf(options, configured, 'Azure');
  if (endpoint?.search) {
    throw new StoreLocationError('a signature belongs in AZURE_STORAGE_SAS_TOKEN, not in a URL');
  }
  const owner = options.get('endpoint') ? undefined : ACCOUNT_HOST.exec(endpoint?.host ?? '')?.[1];
  if (connection === undefined && options.has('account') && owner && owner !== account) {
    const message = `AZURE_STORAGE_SERVICE_ENDPOINT is for the account ${owner}, not for ${account}`;
    throw new StoreLocationError(message);
  }
  if (endpoint !== undefined) return { ...location, account, endpoint };
  if (account === undefined) throw noAccount(location);
  return { ...location, account, endpoint: new URL(`https://${account}.blob.core.windows.net`) };
}

export function noAccount({ title }: BucketLocation): StoreLocationError {
  const advice = 'add account=NAME to its URL, or set AZURE_STORAGE_ACCOUNT';
  return new StoreLocationError(`the storage account of ${title} is not known: ${advice}`);
}

/** @throws StoreLocationError; StoreError if the SDK is not installed */
export function connectionOf(environment: Environment): Connection | undefined {
  const text = environment.AZURE_STORAGE_CONNECTION_STRING?.trim();
  if (!text) return undefined;
  const sdk = loadOptionalSdk('@azure/storage-blob');
  try {
    const { url, accountName, credential } = sdk.BlobServiceClient.fromConnectionString(text);
    const [endpoint = '', signature] = url.split('?');
    const hasKey = credential instanceof sdk.StorageSharedKeyCredential;
    return {
      account: (hasKey ? credential.accountName : accountName) || undefined,
      endpoint,
      key: hasKey ? credential : undefined,
      signature,
    };
  } catch {
    // The SDK's error is not passed on, because it may quote the connection string with its secret
    // key.
    const parts = 'AccountName and AccountKey, or BlobEndpoint and SharedAccessSignature';
    throw new StoreLocationError(`AZURE_STORAGE_CONNECTION_STRING is invalid: it needs ${parts}`);
  }
}
