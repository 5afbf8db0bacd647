import type { Fs } from '../../base/platform/files/fs.js';
import { keyOf, valueBytesOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../../storage/backend/backend.js';
import { type DatabaseBucket, findBucket } from '../../storage/offline/database.js';
import { encryptionOf } from '../decoding/encrypted-value.js';
import { openDatabase, withDatabase } from '../files/database/database.js';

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
/** The most combinations of an at-rest key and a resource that are sampled. */
const MAX_SAMPLED_GROUPS = 10_000;

export interface StoredValue {
  readonly key: Buffer;
  readonly value: Buffer;
}

export async function hasKubernetesData(fs: Fs, path: string): Promise<boolean> {
  const isObject = ([, row]: Row): boolean => {
    const head = valueBytesOf(row).toString('latin1', 0, OBJECT_HEAD_BYTES);
    return BINARY_OBJECT.test(head) || (JSON_OBJECT.test(head) && keyOf(row).includes('registry/'));
  };
  for (const end of ['last', 'first'] as const) {
    for await (const row of rowsAtEnd(fs, path, end)) if (isObject(row)) return true;
  }
  return false;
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
 * Returns the oldest and the newest current value for each at-rest key and resource. One value for
 * each key would not do, because a key can be replaced under its old name. Earlier revisions do not
 * count, since their keys may be retired.
 */
export async function encryptedSamples(fs: Fs, path: string): Promise<StoredValue[]> {
  return withDatabase(fs, path, async (database) => {
    const bucket = await findBucket(database, 'key');
    if (bucket === undefined) return [];
    const ends = new Map<string, [oldest: string, newest: string]>();
    for (const { group, revision } of await currentEncryptedRows(bucket)) {
      const [oldest = revision] = ends.get(group) ?? [];
      if (ends.has(group) || ends.size < MAX_SAMPLED_GROUPS) ends.set(group, [oldest, revision]);
    }
    const samples: StoredValue[] = [];
    for (const revision of new Set([...ends.values()].flat())) {
      const row = Buffer.from((await bucket.get(Buffer.from(revision, 'latin1'))) ?? []);
      samples.push({ key: keyOf(row), value: valueBytesOf(row) });
    }
    return samples;
  });
}

interface EncryptedRow {
  /** The at-rest key and the resource. */
  readonly group: string;
  /** The key of the row, in Latin-1. */
  readonly revision: string;
}

/** Returns the last row of each key whose value is encrypted, oldest first. */
async function currentEncryptedRows(bucket: DatabaseBucket): Promise<Iterable<EncryptedRow>> {
  const current = new Map<string, EncryptedRow>();
  for await (const rows of bucket.rows({ reuses: true })) {
    for (const [revision, row] of rows) {
      const encryption = encryptionOf(valueBytesOf(row));
      if (encryption === undefined && current.size === 0) continue;
      const key = keyOf(row).toString('latin1');
      current.delete(key);
      if (encryption === undefined) continue;
      const group = [encryption.provider, encryption.key, ...key.split('/', 3)].join('/');
      current.set(key, { group, revision: revision.toString('latin1') });
    }
  }
  return current.values();
}
