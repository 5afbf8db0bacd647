import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { Secret } from '../../../base/secret.js';
import { jsonIn, limitedText, withMessage } from '../bucket/answers.js';
import type { BucketOptions } from '../bucket/bucket.js';
import { requireSafeForTokens } from '../bucket/bucket-url.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import type { CredentialSource, Expiring } from '../bucket/renewed-credentials.js';
import { transportFor } from '../bucket/requests.js';
import { StoreError } from '../store.js';
import type { GoogleLocation } from './google-location.js';

/*
 * Chooses where the access token for Google Cloud Storage comes from. An emulator needs none.
 * Otherwise the first of these is used: a token in a variable, a file of credentials (named by a
 * variable, or written by `gcloud`), and the machine's service account if the URL has
 * `instance-role=true`.
 */

const SCOPE = 'https://www.googleapis.com/auth/cloud-platform';
const METADATA_HOST = '169.254.169.254';
const METADATA_TOKEN = '/computeMetadata/v1/instance/service-accounts/default/token';
/**
 * The types of credential files for which the SDK gets a token with a single request. That request
 * can safely be redirected to the file's `token_uri`.
 */
const DIRECT_TYPES = ['service_account', 'authorized_user'];

export interface GoogleCredentials extends Expiring {
  /** Names the source in messages. */
  readonly title: string;
  /** Absent for an emulator. */
  readonly token?: Secret | undefined;
}

type Source = CredentialSource<GoogleCredentials>;

/** The fields of a file with credentials that matter here. The SDK reads the others. */
interface CredentialsFile {
  readonly type: string;
  readonly token_uri?: string;
  readonly credential_source?: { readonly environment_id?: string; readonly url?: string };
  readonly source_credentials?: CredentialsFile;
}

/**
 * Returns the first source that is configured, without asking any service. This replaces the SDK's
 * search for default credentials, which asks the metadata service.
 * @throws StoreError if there is none; StoreLocationError
 */
export async function googleSource(
  location: GoogleLocation,
  options: BucketOptions,
): Promise<Source> {
  const { environment, homeDirectory } = options;
  if (location.isEmulator) return fixedSource({ title: 'STORAGE_EMULATOR_HOST' });
  requireSafeForTokens(location.endpoint);
  const { GOOGLE_OAUTH_ACCESS_TOKEN: token, GOOGLE_APPLICATION_CREDENTIALS: named } = environment;
  if (token)
    return fixedSource({ title: 'GOOGLE_OAUTH_ACCESS_TOKEN', token: new Secret(token.trim()) });
  const settings = environment.APPDATA || join(homeDirectory, '.config');
  const gcloud = environment.CLOUDSDK_CONFIG || join(settings, 'gcloud');
  const path = named || join(gcloud, 'application_default_credentials.json');
  const text = await options.readText(path).catch((error: unknown) => {
    throw new StoreError(`cannot read ${path}: ${errorMessage(error)}`, error);
  });
  if (text !== undefined) return fileSource(location, path, text);
  if (named) throw noCredentials(location, `GOOGLE_APPLICATION_CREDENTIALS: there is no ${path}`);
  if (location.usesInstanceRole) return machineSource(location, options);
  const ways = 'set GOOGLE_APPLICATION_CREDENTIALS, or run gcloud auth application-default login';
  const machine = "on Compute Engine and GKE, add instance-role=true to the bucket's URL";
  throw noCredentials(location, `${ways}; ${machine}`);
}

function fixedSource(credentials: GoogleCredentials): Source {
  return { title: credentials.title, fetch: async () => credentials };
}

function fileSource(location: GoogleLocation, path: string, text: string): Source {
  const file = credentialsIn(text);
  if (file === undefined)
    throw noCredentials(location, `${path} is not a JSON file of credentials`);
  if (needsMetadata(file) && !location.usesInstanceRole) {
    const advice = "add instance-role=true to the bucket's URL";
    throw noCredentials(location, `${path} needs the metadata service of this machine: ${advice}`);
  }
  return {
    title: path,
    async fetch() {
      const { AuthPlus } = loadOptionalSdk('@googleapis/storage');
      const client = new AuthPlus({ scopes: [SCOPE] }).fromJSON(file);
      const { defaults, interceptors } = client.transporter;
      defaults.timeout = location.timeoutMillis;
      const { token_uri: issuer } = file;
      // Unlike Google's SDKs for other languages, this one ignores `token_uri`, so its request is
      // redirected there.
      if (issuer && DIRECT_TYPES.includes(file.type)) {
        const url = new URL(issuer);
        requireSafeForTokens(url);
        interceptors.request.add({ resolved: async (request) => ({ ...request, url }) });
      }
      const { token } = await client.getAccessToken();
      if (!token) throw new Error('the answer has no token');
      const { expiry_date: expiry } = client.credentials;
      return {
        title: path,
        token: new Secret(token),
        expiration: expiry ? new Date(expiry) : undefined,
      };
    },
  };
}

function credentialsIn(text: string): CredentialsFile | undefined {
  try {
    const file = JSON.parse(text);
    return typeof file.type === 'string' ? file : undefined;
  } catch {
    // The error of `JSON.parse` is dropped, because its message may quote a part of the private
    // key.
    return undefined;
  }
}

/**
 * Whether the credentials in the file may need the machine's metadata service. That is so if they
 * prove the identity of a machine at Amazon, Azure or elsewhere, and exchange the proof for a
 * Google token.
 */
function needsMetadata(file: CredentialsFile): boolean {
  const { credential_source: source, source_credentials: inner } = file;
  if (source?.environment_id !== undefined) return true;
  if (source?.url !== undefined && !/^https:/i.test(source.url)) return true;
  return Boolean(inner && needsMetadata(inner));
}

/**
 * Returns the source that asks the machine's metadata service. It does not use the SDK, which would
 * send this request through a proxy, and wait for the answer without a limit.
 */
function machineSource(location: GoogleLocation, options: BucketOptions): Source {
  const { environment, clock } = options;
  const title = 'the service account of this machine';
  return {
    title,
    async fetch() {
      const { status, body } = await transportFor(
        location,
        options,
      )({
        url: new URL(`http://${environment.GCE_METADATA_HOST || METADATA_HOST}${METADATA_TOKEN}`),
        method: 'GET',
        headers: { 'metadata-flavor': 'Google' },
        isDirect: true,
      });
      const text = await limitedText(body);
      if (status !== 200) throw new Error(withMessage(`HTTP status ${status}`, text));
      // The error of `JSON.parse` would quote a part of the token.
      const answer = jsonIn<{ access_token: unknown; expires_in: number }>(text);
      const { access_token: token, expires_in: seconds = 0 } = answer ?? {};
      if (typeof token !== 'string' || !(seconds > 0)) throw new Error('the answer has no token');
      return {
        title,
        token: new Secret(token),
        expiration: new Date(clock.wallMillis() + 1000 * seconds),
      };
    },
  };
}

function noCredentials({ title }: GoogleLocation, reason: string): StoreError {
  return new StoreError(`no credentials for ${title}: ${reason}`, undefined);
}
