import type { Fs } from '../../base/platform/files/fs.js';
import { keyOf, valueBytesOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../../storage/backend/backend.js';
import { type DatabaseBucket, findBucket } from '../../storage/offline/database.js';
import { encryptionOf, possibleKeyNames } from '../decoding/encrypted-value.js';
import { directoryOf, possiblePrefixes } from '../decoding/object-key.js';
import { openDatabase, withDatabase } from '../files/database/database.js';
import { isEncrypted, type StoredValue } from '../nodes/at-rest-keys.js';
import { BOOTSTRAP_KEY } from '../nodes/rancher-token.js';

/* What the rows of a snapshot say about the Kubernetes cluster that has written them. */

/**
 * An API server writes the first rows of its cluster, and heartbeats ever after. So this many rows
 * from each end of a database show whether it has one, at any size.
 */
const END_ROWS = 1000;
/** Matches the start of an object in protobuf, of an encrypted one, and of one in JSON. */
const BINARY_OBJECT = /^k8s(\0|:enc:)/;
const JSON_OBJECT = /^\{"(apiVersion|kind)":/;
const OBJECT_HEAD_BYTES = 16;
/** Spares all other keys the pattern. */
const BOOTSTRAP_KEY_BYTES = '/bootstrap/0123456789ab'.length;
/** The most combinations of an at-rest key and a resource that are sampled. */
const MAX_SAMPLED_GROUPS = 10_000;

export async function hasKubernetesData(fs: Fs, path: string): Promise<boolean> {
  for (const end of ['last', 'first'] as const) {
    for await (const row of rowsAtEnd(fs, path, end)) if (isObject(row[1])) return true;
  }
  return false;
}

function isObject(row: Buffer): boolean {
  const head = valueBytesOf(row).toString('latin1', 0, OBJECT_HEAD_BYTES);
  return BINARY_OBJECT.test(head) || (JSON_OBJECT.test(head) && keyOf(row).includes('registry/'));
}

/** The row of a deletion has no value. */
function isBootstrapData(row: Buffer): boolean {
  const key = keyOf(row);
  return (
    key.length === BOOTSTRAP_KEY_BYTES &&
    BOOTSTRAP_KEY.test(key.toString('latin1')) &&
    valueBytesOf(row).length > 0
  );
}

/** Whether the last thing that happened to a database is a bump of its revision: an empty row. */
export async function endsWithBump(fs: Fs, path: string): Promise<boolean> {
  for await (const [, row] of rowsAtEnd(fs, path, 'last')) return row.length === 0;
  return false;
}

/** Yields {@link END_ROWS} rows of the bucket `key`, from one end inwards. */
export async function* rowsAtEnd(fs: Fs, path: string, end: 'first' | 'last'): AsyncGenerator<Row> {
  const database = await openDatabase(fs, path);
  try {
    const bucket = await findBucket(database, 'key');
    let left = END_ROWS;
    for await (const rows of bucket?.rows({ reverse: end === 'last' }) ?? []) {
      yield* rows.slice(0, left);
      left -= rows.length;
      if (left <= 0) return;
    }
  } finally {
    await database.close();
  }
}

/**
 * Returns the oldest and the newest current object for each resource and at-rest key, or lack of
 * one. One value for each key would not do, because a key can be replaced under its old name.
 * Earlier revisions do not count, since their keys may be retired. The bootstrap data of k3s and RKE2
 * is returned too.
 */
export async function objectSamples(fs: Fs, path: string): Promise<StoredValue[]> {
  return withDatabase(fs, path, async (database) => {
    const bucket = await findBucket(database, 'key');
    if (bucket === undefined) return [];
    const ends = new Map<string, [oldest: string, newest: string]>();
    const resources = new Map<string, string>();
    for (const [key, { atRestKey, revision }] of await currentObjects(bucket)) {
      const parent = key.slice(0, key.lastIndexOf('/'));
      const resource = resources.get(parent) ?? resourceOf(key);
      resources.set(parent, resource);
      const group = BOOTSTRAP_KEY.test(key) ? key : atRestKey + resource;
      const [oldest = revision] = ends.get(group) ?? [];
      if (ends.has(group) || ends.size < MAX_SAMPLED_GROUPS) ends.set(group, [oldest, revision]);
    }
    const samples: StoredValue[] = [];
    for (const revision of new Set([...ends.values()].flat())) {
      const row = Buffer.from((await bucket.get(Buffer.from(revision, 'latin1'))) ?? []);
      const [key, value] = [Buffer.from(keyOf(row)), valueBytesOf(row)];
      const head = Buffer.from(value.subarray(0, OBJECT_HEAD_BYTES));
      const isSealed = isEncrypted({ key, value }) || isBootstrapData(row);
      samples.push({ key, value: isSealed ? value : head });
    }
    return samples;
  });
}

/** Returns the start of a key up to its resource, whatever the prefix of its API server is. */
function resourceOf(key: string): string {
  // `/kubernetes.io/secrets/…` could also be a custom resource below `/`.
  const [prefix] = possiblePrefixes(key).filter((each) => each !== '/');
  return prefix === undefined ? key.split('/', 3).join('/') : prefix + directoryOf(key, prefix);
}

interface ObjectRow {
  /** Empty if the object is not encrypted. */
  readonly atRestKey: string;
  /** The key of the row, in Latin-1. */
  readonly revision: string;
}

/** Of a name whose end is not known, this takes the longest, so that no two keys share a sample. */
function atRestKeyOf(value: Buffer): string {
  const encryption = encryptionOf(value);
  if (encryption === undefined) return '';
  return `${encryption.provider}:${encryption.version}:${possibleKeyNames(value).at(-1)}:`;
}

/** Returns the last row of each key whose value is an object or bootstrap data, oldest first. */
async function currentObjects(bucket: DatabaseBucket): Promise<ReadonlyMap<string, ObjectRow>> {
  const current = new Map<string, ObjectRow>();
  for await (const rows of bucket.rows({ reuses: true })) {
    for (const [revision, row] of rows) {
      const hasObject = isObject(row) || isBootstrapData(row);
      if (!hasObject && current.size === 0) continue;
      const key = keyOf(row).toString('latin1');
      current.delete(key);
      if (!hasObject) continue;
      const atRestKey = atRestKeyOf(valueBytesOf(row));
      current.set(key, { atRestKey, revision: revision.toString('latin1') });
    }
  }
  return current;
}
