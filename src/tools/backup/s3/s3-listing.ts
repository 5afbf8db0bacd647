import type { StoreEntry } from '../claims.js';
import { StoreError } from '../store.js';
import type { S3Client } from './s3-client.js';
import type { S3Location } from './s3-location.js';

/** How many levels {@link nearbyPrefixes} goes up. */
const MAX_PARENTS = 4;

/**
 * Returns all objects directly below the prefix.
 * @throws StoreError, also if the listing is incomplete
 */
export async function listObjects(
  client: S3Client,
  { bucket, prefix }: S3Location,
): Promise<readonly StoreEntry[]> {
  const entries: StoreEntry[] = [];
  const tokens = new Set<string>();
  for (let token: string | undefined; ; ) {
    const page = await listPage(client, bucket, prefix, token);
    for (const { Key = '', Size = 0, LastModified } of page.Contents ?? []) {
      const name = Key.slice(prefix.length);
      if (name === '' || name.includes('/')) continue;
      entries.push({ name, bytes: Size, ageMillis: client.ageMillis(LastModified) });
    }
    token = page.NextContinuationToken || undefined;
    if (token === undefined && page.IsTruncated !== true) return entries;
    if (token === undefined || tokens.has(token)) {
      const reason = 'the service lists only some of the files, and not how to get the others';
      throw new StoreError(`s3://${bucket}/${prefix}: ${reason}`, undefined);
    }
    tokens.add(token);
  }
}

/** Returns the URLs of the prefixes in this prefix, or else in the closest parent that has some. */
export async function nearbyPrefixes(
  client: S3Client,
  { bucket, prefix }: S3Location,
): Promise<readonly string[]> {
  for (let parent = prefix, level = 0; level <= MAX_PARENTS; level++) {
    const { CommonPrefixes = [] } = await listPage(client, bucket, parent, undefined);
    const others = CommonPrefixes.flatMap(({ Prefix = prefix }) =>
      Prefix === prefix ? [] : [`s3://${bucket}/${Prefix.slice(0, -1)}`],
    );
    if (others.length > 0 || parent === '') return others;
    parent = parent.replace(/[^/]*\/$/, '');
  }
  return [];
}

function listPage(client: S3Client, Bucket: string, Prefix: string, token: string | undefined) {
  const input = { Bucket, Prefix, Delimiter: '/', ContinuationToken: token };
  return client.request({}, (sdk) => sdk.listObjectsV2(input));
}
