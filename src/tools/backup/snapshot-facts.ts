import { ByteBatch } from '../../base/byte-batch.js';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import type { LeafPlaces } from '../../storage/bbolt/leaf.js';
import { ELEMENT_BYTES } from '../../storage/bbolt/page.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import {
  isTombstoneKey,
  mainRevisionOf,
  REVISION_KEY_BYTES,
} from '../../storage/mvcc/revision-key.js';
import { findBucket, isLmdbFile } from '../../storage/offline/database.js';
import { openKeyspace } from '../../storage/offline/keyspace.js';
import { openMeta } from '../../storage/offline/meta-reader.js';
import { readBboltFile } from '../files/bbolt/read-bbolt.js';
import { withDatabase } from '../files/database/database.js';
import { fileHashKv } from '../files/keys/file-hash-kv.js';
import { LiveKeyCount } from '../files/keys/live-key-count.js';
import { scanSnapshot } from '../files/snapshots/scan-snapshot.js';
import { snapshotStatus } from '../files/snapshots/snapshot-status.js';
import type { ContentHash } from './content-hash.js';
import type { Manifest } from './manifest.js';
import { type RowSample, SAMPLED_ROWS } from './timelines/row-sample.js';

/*
 * Reads from a snapshot what its manifest says about it: revisions, number of keys, and HashKV (the
 * hash of the key history by which etcd compares members). A new backup records these facts, and
 * `backup verify` computes them again and compares. A *row* is one entry of a database bucket; the
 * bucket `key` has one for each revision of each key.
 */

/**
 * The least space that a row of the bucket `key` takes in the file: its header in the page (an
 * *element*), and its key, which is a revision.
 */
const MIN_ROW_BYTES = ELEMENT_BYTES + REVISION_KEY_BYTES;

/**
 * A set of rows of the bucket `key`, which are numbered in their order from 0. It takes one bit for
 * each row that a file of the given size could hold.
 */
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
  | 'bumped_to'
  | 'auth_revision'
  | 'auth_enabled'
> & { readonly hashKv: number };

export interface FactsOptions {
  /**
   * Is given all rows while they are read, so that the file need not be read again for this hash.
   */
  readonly content?: ContentHash | undefined;
  /**
   * Is given the current rows of a few of the keys that exist, for the manifest's sample
   * (`row-sample.ts`).
   */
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
  const metadata = await readMetadata(fs, path);
  if (await isLmdbFile(fs, path)) {
    const { totalKey } = await snapshotStatus(fs, path);
    return { ...metadata, hashKv: (await fileHashKv(fs, path, 0)).hash, keys: totalKey };
  }
  return readBboltFile(fs, path, async (file) => {
    return { ...metadata, ...(await readKeys(file, metadata.compactRevision, options)) };
  });
}

/** Reads the facts that need only a few rows. */
async function readMetadata(fs: Fs, path: string): Promise<Omit<SnapshotFacts, 'hashKv' | 'keys'>> {
  return withDatabase(fs, path, async (database) => {
    const { currentRevision, compactRevision } = await openKeyspace(database);
    const meta = await openMeta(database);
    const auth = await findBucket(database, 'auth');
    const authRevision = await auth?.get(Buffer.from('authRevision'));
    return {
      revision: currentRevision,
      compactRevision,
      raftTerm: (await meta.getIfSound(META.term)) ?? 0,
      raftIndex: (await meta.getIfSound(META.appliedIndex)) ?? 0,
      auth_revision: Math.max(
        1,
        authRevision?.length === 8 ? Number(authRevision.readBigUInt64BE()) : 0,
      ),
      auth_enabled: (await auth?.get(Buffer.from('authEnabled')))?.[0] === 1,
    };
  });
}

/**
 * Counts the keys and computes HashKV, by the rules of `KeyValueHasher`.
 *
 * The first pass checks all pages and finds the *live* rows: the current row of each key that
 * exists. If the cluster was never compacted, HashKV covers all rows, and is computed in the same
 * pass. Otherwise it leaves out the rows up to the compacted revision that later ones have
 * replaced. Which these are is known only after the first pass, so a second one follows. The sample
 * is also taken in the second pass.
 */
async function readKeys(
  file: BboltFile,
  compactRevision: number,
  { content, sample, signal }: FactsOptions,
): Promise<Pick<SnapshotFacts, 'hashKv' | 'keys' | 'bumped_to'>> {
  let bumpedTo: number | undefined;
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
      if (name === 'key') bumpedTo = lastBumpIn(leaf) ?? bumpedTo;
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
      // If no key exists, etcd hashes all rows up to the compacted revision too, except for
      // deletions at exactly that revision.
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
  return { hashKv, keys, ...(bumpedTo !== undefined && { bumped_to: bumpedTo }) };
}

/** A restore bumps the revision with an empty row. Returns the last such revision in a leaf. */
function lastBumpIn({ bytes, count, places }: LeafPlaces): number | undefined {
  for (let index = 2 * count - 2; index >= 0; index -= 2) {
    if (places[index + 1] === places[index + 2]) return mainRevisionOf(bytes, places[index]);
  }
  return undefined;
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
