import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { type AwsFileOptions, profileDefaults, readProfiles } from './aws-profile.js';
import { credentialSource } from './credential-sources.js';
import { RenewedCredentials } from './renewed-credentials.js';
import { S3Client } from './s3-client.js';
import { parseS3Location } from './s3-location.js';
import { S3Store, type S3StoreOptions } from './s3-store.js';
import { S3Transport, WRITE_PATIENCE } from './s3-transport.js';

/** A source of credentials may have to start a program, so it always gets at least this long. */
const MIN_CREDENTIALS_MILLIS = 10_000;

export interface OpenS3StoreOptions
  extends AwsFileOptions,
    Pick<S3StoreOptions, 'uploadRetryMillis' | 'abandonedMillis'> {
  /** Holds the snapshot until it is uploaded. */
  readonly temporaryDirectory: string;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Returns the store in a bucket. Sends no request, not even for credentials.
 * @param text `s3://BUCKET/PREFIX?OPTION=VALUE&...`
 * @throws StoreLocationError; StoreError if no source of credentials is configured
 */
export async function openS3Store(text: string, options: OpenS3StoreOptions): Promise<S3Store> {
  const { environment, temporaryDirectory, clock, random } = options;
  const profiles = await readProfiles(options);
  const location = parseS3Location(text, environment, profileDefaults(profiles));
  const { bucket, timeoutMillis } = location;
  const transport = new S3Transport({ environment, clock, timeoutMillis });
  const sourceOptions = { environment, location, transport };
  credentialSource(profiles, sourceOptions);
  const credentials = new RenewedCredentials({
    findSource: async () => credentialSource(await readProfiles(options), sourceOptions),
    bucket,
    clock,
    limitMillis: Math.max(MIN_CREDENTIALS_MILLIS, WRITE_PATIENCE * timeoutMillis),
  });
  return new S3Store({
    client: new S3Client({ location, credentials, transport, clock, random }),
    location,
    temporaryPath: (name) =>
      `${temporaryDirectory}/etcdkit-backup-${name}-${random.bytes(8).toString('hex')}`,
    uploadRetryMillis: options.uploadRetryMillis,
    abandonedMillis: options.abandonedMillis,
  });
}
