import type { BucketOptions } from '../bucket/bucket.js';
import { BucketStore } from '../bucket/bucket-store.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import { Requests } from '../bucket/requests.js';
import { GoogleBucket } from './google-bucket.js';
import { explainGoogle, type GoogleClient, googleClient } from './google-client.js';
import { type GoogleCredentials, googleSource } from './google-credentials.js';
import { parseGoogleLocation } from './google-location.js';

/**
 * Returns the store in a bucket. Sends no request, not even for credentials.
 * @param text `gs://BUCKET/PREFIX?OPTION=VALUE&...`
 * @throws StoreLocationError; StoreError if the SDK is missing or no credentials are configured
 */
export async function openGoogleStore(text: string, options: BucketOptions): Promise<BucketStore> {
  const location = parseGoogleLocation(text, options.environment);
  loadOptionalSdk('@googleapis/storage');
  await googleSource(location, options);
  const requests = new Requests<GoogleCredentials, GoogleClient>(
    {
      location,
      host: location.endpoint.host,
      credentialsNoun: 'credentials',
      findSource: () => googleSource(location, options),
      connect: (credentials, transport) => googleClient(location, credentials, transport),
      explain: (answer, credentials, key) => explainGoogle(location, answer, credentials, key),
    },
    options,
  );
  return new BucketStore(new GoogleBucket(requests, location), location, options);
}
