import type { Environment } from '../../../client/proxy.js';
import { type BucketLocation, endpointOf, parseBucketUrl } from '../bucket/bucket-url.js';
import { GOOGLE_KIND } from './google-kind.js';

/** A bucket in Google Cloud Storage, and how to reach it. */
export interface GoogleLocation extends BucketLocation {
  readonly endpoint: URL;
  /** Whether the endpoint is that of STORAGE_EMULATOR_HOST, which gets no credentials. */
  readonly isEmulator: boolean;
}

/**
 * Parses `gs://BUCKET/PREFIX?endpoint=URL`.
 * @throws StoreLocationError
 */
export function parseGoogleLocation(text: string, environment: Environment): GoogleLocation {
  const { location, options } = parseBucketUrl(text, GOOGLE_KIND);
  const { STORAGE_EMULATOR_HOST: host, GOOGLE_CLOUD_UNIVERSE_DOMAIN: domain } = environment;
  const emulator = host && !host.includes('://') ? `http://${host}` : host;
  const endpoint = endpointOf(options, () => emulator, 'Google');
  return {
    ...location,
    endpoint: endpoint ?? new URL(`https://storage.${domain || 'googleapis.com'}`),
    isEmulator: Boolean(emulator) && !options.get('endpoint'),
  };
}
