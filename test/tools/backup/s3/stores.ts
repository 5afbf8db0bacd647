import { nodeRandom } from '../../../../src/base/platform/random/node-random.js';
import type { Clock } from '../../../../src/base/platform/time/clock.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { BucketOptions } from '../../../../src/tools/stores/bucket/bucket.js';
import { openS3Store } from '../../../../src/tools/stores/s3/open-s3-store.js';
import type { BackupStore } from '../../../../src/tools/stores/store.js';
import { S3_KEYS } from '../../../support/s3-keys.js';

/** Opens a bucket with the keys of the test server and without AWS files. */
export function open(location: string, options: Partial<BucketOptions> = {}) {
  return openS3Store(location, bucketOptions({ environment: S3_KEYS, ...options }));
}

/** Returns the options of a machine without variables and without files. */
export function bucketOptions(options: Partial<BucketOptions>): BucketOptions {
  return {
    environment: {},
    homeDirectory: '/nonexistent',
    readText: async () => undefined,
    clock: nodeClock,
    random: nodeRandom,
    uploadRetryMillis: 5000,
    ...options,
  };
}

/** Returns a clock that gains three seconds whenever it is read, so that retries soon end. */
export function hurriedClock(): Clock {
  let now = 0;
  return { ...nodeClock, monotonicMillis: () => (now += 3000) };
}

export async function put(
  store: BackupStore,
  name: string,
  ...chunks: Uint8Array[]
): Promise<void> {
  const file = await store.create(name);
  for (const chunk of chunks) await file.write(chunk);
  await file.publish();
}

export async function contentOf(store: BackupStore, name: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of store.read(name)) chunks.push(chunk);
  return Buffer.concat(chunks);
}
