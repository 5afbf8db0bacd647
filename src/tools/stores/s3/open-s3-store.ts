import type { S3 } from '@aws-sdk/client-s3';
import type { BucketOptions } from '../bucket/bucket.js';
import { BucketStore } from '../bucket/bucket-store.js';
import { Requests, transportFor } from '../bucket/requests.js';
import { profileDefaults, readProfiles } from './aws-profile.js';
import { credentialSource, incompleteKeys } from './credential-sources.js';
import { S3Bucket } from './s3-bucket.js';
import { s3Client } from './s3-client.js';
import { explainS3, type S3Credentials } from './s3-errors.js';
import { parseS3Location } from './s3-location.js';

/**
 * Returns the store in a bucket. Sends no request, not even for credentials.
 * @param text `s3://BUCKET/PREFIX?OPTION=VALUE&...`
 * @throws StoreLocationError; StoreError if no source of credentials is configured
 */
export async function openS3Store(text: string, options: BucketOptions): Promise<BucketStore> {
  const { environment } = options;
  const profiles = await readProfiles(options);
  const location = parseS3Location(text, environment, profileDefaults(profiles));
  const sourceOptions = { environment, location, transport: transportFor(location, options) };
  const { title } = credentialSource(profiles, sourceOptions);
  const incomplete = incompleteKeys(environment);
  if (incomplete) options.onWarning?.(`${incomplete}, so the access keys come from ${title}`);
  const requests = new Requests<S3Credentials, S3>(
    {
      location,
      host: new URL(location.bucketUrl).host,
      credentialsNoun: 'access keys',
      findSource: async () => credentialSource(await readProfiles(options), sourceOptions),
      connect: (credentials, transport) => s3Client(location, credentials, transport),
      explain: (answer, credentials) => explainS3(location, answer, credentials),
    },
    options,
  );
  return new BucketStore(new S3Bucket(requests, location), location, options);
}
