import { ByteBatch } from '../../base/byte-batch.js';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import type { LeafPlaces } from '../../storage/bbolt/leaf.js';
import { ELEMENT_BYTES } from '../../storage/bbolt/page.js';
import {
  isTombstoneKey,
  mainRevisionOf,
  REVISION_KEY_BYTES,
} from '../../storage/mvcc/revision-key.js';
import { findBucket, isLmdbFile, openDatabase } from '../files/database/database.js';
import { openKeyspace } from '../files/database/keyspace.js';
import { fileHashKv } from '../files/keys/file-hash-kv.js';
import { LiveKeyCount } from '../files/keys/live-key-count.js';
import { scanSnapshot } from '../files/snapshots/scan-snapshot.js';
import { snapshotStatus } from '../files/snapshots/snapshot-status.js';
import type { ContentHash } from './content-hash.js';
import type { Manifest } from './manifest.js';
import { type RowSample, SAMPLED_ROWS } from './row-sample.js';

/** A row of the bucket `key` has an element in its page, and a revision as its key. */
const MIN_ROW_BYTES = ELEMENT_BYTES + REVISION_KEY_BYTES;

/** Some rows of the bucket `key`, by their numbers: one bit for each that a file has room for. */
export class RowSet {
  readonly #bits: Uint8Array;

  constructor(fileBytes: number) {
    this.#bits = new Uint8Array(Math.ceil(fileBytes / MIN_ROW_BYTES / 8));
  }

  readonly add = (row: number): void => {
    this.#bits[row >>> 3] = (this.#bits[row >>> 3] ?? 0) | (1 << (row & 7));
  };

  has(row: number): boolean {
    return ((this.#bits[row >>> 3] ?? 0) & (1 << (row & 7))) !== 0;
  }
}

/** The manifest fields that can be read from the snapshot file itself. */
export type SnapshotFacts = Pick<
  Manifest,
  | 'revision'
  | 'compactRevision'
  | 'raftTerm'
  | 'raftIndex'
  | 'keys'
  | 'auth_revision'
  | 'auth_enabled'
> & { readonly hashKv: number };

export interface FactsOptions {
  /** Gets all rows, which saves it a pass of its own. */
  readonly content?: ContentHash | undefined;
  /** Gets some of the rows of the keys that exist. */
  readonly sample?: RowSample | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Reads and checks every page of a snapshot. The hash at the end of the file is left to the caller.
 * The term is 0 in snapshots of etcd 3.4, which does not store it.
 * @throws what snapshotStatus and fileHashKv throw for a damaged file
 */
export async function snapshotFacts(
  fs: Fs,
  path: string,
  options: FactsOptions = {},
): Promise<SnapshotFacts> {
  const marks = await readMarks(fs, path);
  if (await isLmdbFile(fs, path)) {
    const { totalKey } = await snapshotStatus(fs, path);
    return { ...marks, hashKv: (await fileHashKv(fs, path, 0)).hash, keys: totalKey };
  }
  const file = await BboltFile.open(fs, path);
  try {
    return { ...marks, ...(await readKeys(file, marks.compactRevision, options)) };
  } finally {
    await file.close();
  }
}

/** Reads the facts that need only a few rows. */
async function readMarks(fs: Fs, path: string): Promise<Omit<SnapshotFacts, 'hashKv' | 'keys'>> {
  const database = await openDatabase(fs, path);
  try {
    const { currentRevision, compactRevision } = await openKeyspace(database);
    const meta = await findBucket(database, 'meta');
    const auth = await findBucket(database, 'auth');
    const number = async (key: string, bucket = meta): Promise<number> => {
      const value = await bucket?.get(Buffer.from(key));
      return value?.length === 8 ? Number(value.readBigUInt64BE()) : 0;
    };
    return {
      revision: currentRevision,
      compactRevision,
      raftTerm: await number('term'),
      raftIndex: await number('consistent_index'),
      auth_revision: Math.max(1, await number('authRevision', auth)),
      auth_enabled: (await auth?.get(Buffer.from('authEnabled')))?.[0] === 1,
    };
  } finally {
    await database.close();
  }
}

/**
 * Counts the keys and computes HashKV, by the rules of `KeyValueHasher`. After a compaction, that
 * hash leaves out old rows that later ones have replaced, so it needs a second pass. So does a sample.
 */
async function readKeys(
  file: BboltFile,
  compactRevision: number,
  { content, sample, signal }: FactsOptions,
): Promise<Pick<SnapshotFacts, 'hashKv' | 'keys'>> {
  let hashKv = crc32c(Buffer.from('key'));
  const hashed = new ByteBatch((bytes) => {
    hashKv = crc32c(bytes, hashKv);
  });
  const isCompacted = compactRevision >= 0;
  const hasSecondPass = isCompacted || sample !== undefined;
  const live = new RowSet(hasSecondPass ? file.bytes : 0);
  const count = new LiveKeyCount(undefined, hasSecondPass ? live.add : undefined);
  const keys = await scanSnapshot(file, count, (name) => {
    content?.addBucket(name);
    const isHashed = name === 'key' && !isCompacted;
    return (leaf) => {
      signal?.throwIfAborted();
      content?.addLeaf(leaf);
      if (isHashed) hashed.add(leaf.bytes, leaf.places[0], leaf.places[2 * leaf.count]);
    };
  });
  let row = 0;
  const hashVisible = ({ bytes, count: rows, places }: LeafPlaces): void => {
    let from = places[0] as number;
    for (let index = 0; index < 2 * rows; index += 2, row++) {
      const keyAt = places[index] as number;
      const main = mainRevisionOf(bytes, keyAt);
      if (main > compactRevision || live.has(row)) continue;
      const isLastTombstone =
        main === compactRevision && isTombstoneKey(bytes, keyAt, places[index + 1]);
      if (keys === 0 && !isLastTombstone) continue;
      hashed.add(bytes, from, keyAt);
      from = places[index + 2] as number;
    }
    hashed.add(bytes, from, places[2 * rows]);
  };
  const takeSample = sample && sampling(sample, live, keys);
  const bucket = hasSecondPass ? await file.bucket('key') : undefined;
  if (bucket !== undefined) {
    await file.eachLeaf(bucket, undefined, (leaf) => {
      signal?.throwIfAborted();
      if (isCompacted) hashVisible(leaf);
      takeSample?.(leaf);
    });
  }
  hashed.flush();
  return { hashKv, keys };
}

/** Returns a function for the leaves of the bucket `key` that samples the live rows evenly. */
function sampling(sample: RowSample, live: RowSet, keys: number): (leaf: LeafPlaces) => void {
  const step = Math.ceil(keys / SAMPLED_ROWS);
  let [row, liveRows] = [0, 0];
  return ({ bytes, count, places }) => {
    for (let index = 0; index < 2 * count; index += 2, row++) {
      if (!live.has(row) || ++liveRows % step !== 0) continue;
      const [keyAt, valueAt, end] = [places[index], places[index + 1], places[index + 2]];
      sample.add(bytes.subarray(keyAt, valueAt), bytes.subarray(valueAt, end));
    }
  };
}
