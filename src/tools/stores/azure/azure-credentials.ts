import { join } from 'node:path';
import type { TokenCredential, TokenCredentialOptions } from '@azure/identity';
import type { StorageSharedKeyCredential } from '@azure/storage-blob';
import { errorMessage } from '../../../base/errors.js';
import { Secret } from '../../../base/secret.js';
import type { HttpTransport } from '../../../client/transport/http-transport.js';
import { limitedText } from '../bucket/answers.js';
import type { BucketOptions } from '../bucket/bucket.js';
import { requireSafeForTokens } from '../bucket/bucket-url.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import type { CredentialSource, Expiring } from '../bucket/renewed-credentials.js';
import { transportFor } from '../bucket/requests.js';
import { StoreError } from '../store.js';
import { type AzureLocation, type Connection, connectionOf, noAccount } from './azure-location.js';

/*
 * Chooses where the credentials for Azure come from. The first of these that is configured is used:
 * a key or signature in a variable, an application (service principal or workload identity), the
 * machine's managed identity if the URL has `instance-role=true`, and `az login`.
 */

const SCOPE = 'https://storage.azure.com/.default';
/**
 * Marks an account of `az login --identity`. Such a login is not used, because it would ask the
 * metadata service without `instance-role=true`.
 */
const MANAGED_LOGIN = /"assignedIdentityInfo"/;

/** One of an account's key, a shared access signature and an access token. */
export interface AzureCredentials extends Expiring {
  /** Names the source in messages. */
  readonly title: string;
  readonly key?: Secret<StorageSharedKeyCredential> | undefined;
  readonly signature?: Secret | undefined;
  readonly token?: Secret | undefined;
}

type Source = CredentialSource<AzureCredentials>;
type Identity = typeof import('@azure/identity');

interface HttpClient extends NonNullable<TokenCredentialOptions['httpClient']> {
  /** Why the latest request got no answer. The SDK reports only `network_error`. */
  failure?: Error | undefined;
}

/**
 * Returns the first source that is configured, without asking any service. This replaces the SDK's
 * default chain, which asks the metadata service, and turns to another identity if a source fails.
 * @throws StoreError if there is none; StoreLocationError
 */
export async function azureSource(
  location: AzureLocation,
  options: BucketOptions,
): Promise<Source> {
  const source =
    secretSource(location, options) ??
    applicationSource(location, options) ??
    managedSource(location, options) ??
    (await loginSource(location, options));
  if (source !== undefined) return source;
  const variables = 'AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_CONNECTION_STRING';
  const managed = "for a managed identity, add instance-role=true to the container's URL";
  throw noCredentials(location, `set ${variables}, or run az login; ${managed}`);
}

function secretSource(location: AzureLocation, { environment }: BucketOptions): Source | undefined {
  const fixed = (title: string, { key, signature }: Partial<Connection>): Source => ({
    title,
    fetch: async () => ({
      title,
      key: key && new Secret(key),
      signature: signature ? new Secret(signature) : undefined,
    }),
  });
  const connection = connectionOf(environment);
  if (connection !== undefined) return fixed('AZURE_STORAGE_CONNECTION_STRING', connection);
  const { AZURE_STORAGE_KEY: key, AZURE_STORAGE_SAS_TOKEN: signature } = environment;
  if (key) {
    if (location.account === undefined) throw noAccount(location);
    const sdk = loadOptionalSdk('@azure/storage-blob');
    const credential = new sdk.StorageSharedKeyCredential(location.account, key);
    return fixed('AZURE_STORAGE_KEY', { key: credential });
  }
  if (!signature) return undefined;
  return fixed('AZURE_STORAGE_SAS_TOKEN', { signature: signature.trim().replace(/^\?/, '') });
}

/** Returns the source for a service principal or a workload identity. */
function applicationSource(location: AzureLocation, options: BucketOptions): Source | undefined {
  const { environment } = options;
  const {
    AZURE_TENANT_ID: tenantId,
    AZURE_CLIENT_ID: clientId,
    AZURE_CLIENT_SECRET: secret,
    AZURE_CLIENT_CERTIFICATE_PATH: certificatePath,
    AZURE_CLIENT_CERTIFICATE_PASSWORD: certificatePassword,
    AZURE_FEDERATED_TOKEN_FILE: tokenFilePath = '',
    AZURE_AUTHORITY_HOST: authorityHost,
  } = environment;
  if (!secret && !certificatePath && !tokenFilePath) return undefined;
  if (!tenantId || !clientId) {
    throw noCredentials(location, 'an application needs AZURE_TENANT_ID and AZURE_CLIENT_ID');
  }
  const settings = {
    httpClient: identityClient(transportFor(location, options), false),
    // If AZURE_AUTHORITY_HOST names a login service that the SDK does not know, the SDK would
    // otherwise ask Azure's public cloud to confirm that service.
    disableInstanceDiscovery: true,
    ...(authorityHost && { authorityHost }),
  };
  return tokenSource(location, `the application ${clientId}`, settings.httpClient, (sdk) => {
    if (secret) return new sdk.ClientSecretCredential(tenantId, clientId, secret, settings);
    if (!certificatePath) {
      return new sdk.WorkloadIdentityCredential({ ...settings, tenantId, clientId, tokenFilePath });
    }
    const certificate = { certificatePath, ...(certificatePassword && { certificatePassword }) };
    return new sdk.ClientCertificateCredential(tenantId, clientId, certificate, settings);
  });
}

function managedSource(location: AzureLocation, options: BucketOptions): Source | undefined {
  if (!location.usesInstanceRole) return undefined;
  const { AZURE_CLIENT_ID: clientId } = options.environment;
  const settings = {
    httpClient: identityClient(transportFor(location, options), true),
    retryOptions: { maxRetries: 2 },
    ...(clientId && { clientId }),
  };
  const title = 'the managed identity of this machine';
  return tokenSource(
    location,
    title,
    settings.httpClient,
    (sdk) => new sdk.ManagedIdentityCredential(settings),
  );
}

async function loginSource(
  location: AzureLocation,
  { environment, homeDirectory, readText }: BucketOptions,
): Promise<Source | undefined> {
  const directory = environment.AZURE_CONFIG_DIR || join(homeDirectory, '.azure');
  const path = join(directory, 'azureProfile.json');
  const profile = await readText(path).catch((error: unknown) => {
    throw new StoreError(`cannot read ${path}: ${errorMessage(error)}`, error);
  });
  if (profile === undefined || MANAGED_LOGIN.test(profile)) return undefined;
  return tokenSource(location, 'az login', undefined, (sdk) => new sdk.AzureCliCredential());
}

/**
 * Returns a source that gets access tokens from a credential object of the SDK.
 * @param create makes that object. It is called anew for each token, because the object caches its
 *   token, and would hand it out again even after the service has refused it
 */
function tokenSource(
  location: AzureLocation,
  title: string,
  client: HttpClient | undefined,
  create: (sdk: Identity) => TokenCredential,
): Source {
  requireSafeForTokens(location.endpoint);
  const sdk = loadOptionalSdk('@azure/identity');
  return {
    title,
    async fetch() {
      const answer = await create(sdk)
        .getToken(SCOPE)
        .catch((error: unknown) => {
          throw client?.failure ?? error;
        });
      if (answer === null) throw new Error('the answer has no token');
      return {
        title,
        token: new Secret(answer.token),
        expiration: new Date(answer.expiresOnTimestamp),
      };
    },
  };
}

/**
 * Returns the HTTP client with which the SDK fetches tokens. Plain HTTP is refused unless the token
 * is for a managed identity, because only the machine's metadata service is reached that way.
 * Without this check, an environment variable could make the SDK ask the metadata service for the
 * machine's region, although the bucket's URL does not allow that with `instance-role=true`.
 */
function identityClient(transport: HttpTransport, isManaged: boolean): HttpClient {
  const client: HttpClient = {
    async sendRequest(request) {
      client.failure = undefined;
      const url = new URL(request.url);
      if (!isManaged && url.protocol !== 'https:') throw new Error(`${url.origin} is not asked`);
      const { status, headers, body } = await transport({
        url,
        method: request.method,
        headers: { ...request.headers.toJSON(), 'accept-encoding': 'identity' },
        body: request.body?.toString(),
        isDirect: isManaged,
      }).catch((error: unknown) => {
        client.failure = new Error(`no connection to ${url.host}: ${errorMessage(error)}`);
        throw error;
      });
      const fields = new Map(Object.entries(headers) as [string, string][]);
      return {
        request,
        status,
        bodyAsText: await limitedText(body),
        headers: {
          get: (name) => fields.get(name.toLowerCase()),
          has: (name) => fields.has(name.toLowerCase()),
          set: (name, value) => void fields.set(name.toLowerCase(), String(value)),
          delete: (name) => void fields.delete(name.toLowerCase()),
          toJSON: () => Object.fromEntries(fields),
          [Symbol.iterator]: () => fields.entries(),
        },
      };
    },
  };
  return client;
}

function noCredentials({ title }: AzureLocation, reason: string): StoreError {
  return new StoreError(`no credentials for ${title}: ${reason}`, undefined);
}
