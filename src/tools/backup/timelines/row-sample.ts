import { createHash, createHmac } from 'node:crypto';
import { agreement, type HistoryEvidence } from '../../../base/history-match.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { createRevisionOf, keyOf, versionOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import {
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
  subRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import { type DatabaseBucket, findBucket } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { withDatabase } from '../../files/database/database.js';
import type { Manifest } from '../manifest.js';
import type { Segment } from '../segments/segment.js';
import { hashRow } from '../segments/segment-content.js';

/*
 * Recognizes the data of one cluster in the snapshot of another, for `predecessors.ts` and
 * `continuity.ts`. A *row* is one revision of one key, as the database stores it.
 *
 * A cluster that was restored from a backup has the backup's rows at the same revisions, whatever
 * its id and whichever tool restored it. So each manifest describes a few rows, spread over the
 * keys that exist, and a later backup looks them up in its own snapshot. An entry of the sample has
 * the form `MAIN.SUB.DIGEST`, where the first two parts are the row's revision.
 *
 * Anybody can read a manifest. For an encrypted backup, a hash of a row's content would let them
 * confirm a guess at a value, so the digest covers only its size, version and creation revision.
 * The entry then has two more parts, which depend on a secret of the machine (`machine-secret.ts`).
 * With them, that machine can also tell two rows of the same size apart.
 */

export const SAMPLED_ROWS = 16;
const DIGEST_CHARACTERS = 8;
/** {@link lastRows} returns this many `rows`, and looks for them in this many `revisions`. */
const LAST = { rows: 4, revisions: 256 };
/** {@link lastCreations} stops its search after about this many rows. */
const MAX_SEARCHED_ROWS = 10_000;

/** Collects {@link Manifest.row_sample}. */
export class RowSample {
  readonly #isEncrypted: boolean;
  readonly #secret: Uint8Array | undefined;
  readonly #entries: string[] = [];

  /** @param secret the secret of this machine (`machine-secret.ts`), if there is one */
  constructor(isEncrypted: boolean, secret: Uint8Array | undefined) {
    this.#isEncrypted = isEncrypted;
    this.#secret = isEncrypted ? secret : undefined;
  }

  /** Add rows in the order of their revisions. */
  add(key: Buffer, value: Buffer): void {
    const digest = digestOf(value, this.#isEncrypted);
    const keyed = this.#secret === undefined ? [] : keyedDigest(value, this.#secret);
    this.#entries.push([mainRevisionOf(key), subRevisionOf(key), digest, ...keyed].join('.'));
  }

  get text(): string {
    return this.#entries.join(' ');
  }
}

/** What a snapshot has at the revisions of a backup's sample. */
export interface SampleMatch {
  /** The number of rows in the sample. */
  readonly sampled: number;
  /**
   * The number of equal rows before the first one that differs. A row that the snapshot lacks
   * counts as neither, because it may have been compacted.
   */
  readonly equal: number;
  /** The revision of the last of them, or 0. */
  readonly lastEqual: number;
  readonly hasOtherRow: boolean;
}

/** Compares a snapshot with the samples of some backups. */
export async function matchSamples(
  fs: Fs,
  snapshot: string,
  manifests: readonly Manifest[],
  secret: Uint8Array | undefined,
): Promise<SampleMatch[]> {
  return withDatabase(fs, snapshot, async (database) => {
    const bucket = await findBucket(database, 'key');
    const matches: SampleMatch[] = [];
    for (const manifest of manifests) matches.push(await matchSample(bucket, manifest, secret));
    return matches;
  });
}

/** @param bucket the bucket `key` of the snapshot */
async function matchSample(
  bucket: DatabaseBucket | undefined,
  { row_sample, file }: Manifest,
  secret: Uint8Array | undefined,
): Promise<SampleMatch> {
  const entries = row_sample?.match(/\S+/g) ?? [];
  const sampled = entries.length;
  let equal = 0;
  let lastEqual = 0;
  for (const entry of entries) {
    const [main, sub, digest, machine, content] = entry.split('.');
    const [, value] = (await rowAt(bucket, Number(main), Number(sub))) ?? [];
    if (value === undefined) continue;
    const [ownMachine, ownContent] = secret === undefined ? [] : keyedDigest(value, secret);
    // The keyed digests of the content can be compared only if the same secret has made both.
    const differs =
      digestOf(value, file.encodings.includes('age')) !== digest ||
      (machine === ownMachine && content !== ownContent);
    if (differs) return { sampled, equal, lastEqual, hasOtherRow: true };
    equal++;
    lastEqual = Number(main);
  }
  return { sampled, equal, lastEqual, hasOtherRow: false };
}

/** Returns the rows that two manifests both describe, and whose content is known to be equal. */
export function compareSamples(one: Manifest, other: Manifest): HistoryEvidence[] {
  const entriesOf = ({ row_sample = '', last_rows = '' }: Manifest): string[] =>
    `${row_sample} ${last_rows}`.match(/\S+/g) ?? [];
  const others = new Set(entriesOf(other));
  return entriesOf(one).map((entry) => {
    const [main, _sub, _digest, machine] = entry.split('.');
    const coversContent = machine !== undefined || !one.file.encodings.includes('age');
    return coversContent && others.has(entry) ? agreement(Number(main)) : undefined;
  });
}

/**
 * Returns the first row of each of the last few revisions up to `revision`, oldest first. Those
 * that a compaction has removed are passed over.
 */
export async function lastRows(fs: Fs, snapshot: string, revision: number): Promise<Row[]> {
  return withDatabase(fs, snapshot, async (database) => {
    return await lastRowsIn(await findBucket(database, 'key'), revision);
  });
}

async function lastRowsIn(bucket: DatabaseBucket | undefined, revision: number): Promise<Row[]> {
  const rows: Row[] = [];
  const oldest = Math.max(1, revision - LAST.revisions);
  for (let main = revision; main > oldest && rows.length < LAST.rows; main--) {
    const row = await rowAt(bucket, main, 0);
    if (row !== undefined) rows.unshift(row);
  }
  return rows;
}

/**
 * Whether a snapshot has a put at a revision that {@link lastRows} has passed over in an earlier
 * backup. In one history, a row that a compaction has removed does not come back.
 */
export async function hasCompactedPut(
  fs: Fs,
  snapshot: string,
  { last_rows, revision, compactRevision }: Manifest,
): Promise<boolean> {
  if (last_rows === undefined) return false;
  const listed = (last_rows.match(/\S+/g) ?? []).map((entry) => Number.parseInt(entry, 10));
  // The search has ended there, so the manifest tells nothing about older revisions.
  const oldest = listed.at(-LAST.rows) ?? 0;
  return withDatabase(fs, snapshot, async (database) => {
    const { bucket, finishedCompactRevision } = await openKeyspace(database);
    // Each member removes the rows at its own pace.
    if (finishedCompactRevision < compactRevision) return false;
    return (await lastRowsIn(bucket, revision)).some(([key, value]) => {
      const main = mainRevisionOf(key);
      // Releases of etcd differ in when they remove deletions. The empty row of a bump is no put.
      const isPut = !isTombstoneKey(key) && value.length > 0;
      return isPut && main > oldest && !listed.includes(main);
    });
  });
}

/**
 * Returns a few keys that were created in the last revisions up to `revision`, by the revision of
 * their creation. The later rows of a key still tell that when a compaction has removed its first.
 */
export async function lastCreations(
  fs: Fs,
  snapshot: string,
  revision: number,
): Promise<[revision: number, key: Buffer][]> {
  return withDatabase(fs, snapshot, async (database) => {
    const creations = new Map<number, Buffer>();
    const oldest = Math.max(1, revision - LAST.revisions);
    let searched = 0;
    for await (const rows of (await findBucket(database, 'key'))?.rows({ reverse: true }) ?? []) {
      for (const [, value] of rows) {
        const created = createRevisionOf(value);
        if (oldest < created && created <= revision)
          creations.set(created, Buffer.from(keyOf(value)));
      }
      searched += rows.length;
      if (searched >= MAX_SEARCHED_ROWS) break;
    }
    return [...creations].sort(([a], [b]) => a - b).slice(-LAST.rows);
  });
}

/** Returns the put or the deletion with a revision. */
async function rowAt(
  bucket: DatabaseBucket | undefined,
  main: number,
  sub: number,
): Promise<Row | undefined> {
  for (const isDeletion of [false, true]) {
    const key = encodeRevisionKey(main, sub, isDeletion);
    const value = await bucket?.get(key);
    if (value !== undefined) return [key, Buffer.from(value)];
  }
  return undefined;
}

/**
 * Whether a snapshot contains the last revision of one of the segments, with the same rows. The
 * name of an unencrypted segment has a hash of those rows.
 */
export async function hasSegmentEnd(
  fs: Fs,
  snapshot: string,
  segments: readonly Segment[],
): Promise<boolean> {
  return withDatabase(fs, snapshot, async (database) => {
    const bucket = await findBucket(database, 'key');
    for (const { end } of segments) {
      let hash: number | undefined;
      for (let sub = 0; ; sub++) {
        const key = encodeRevisionKey(end.revision, sub);
        const value = await bucket?.get(key);
        if (value === undefined) break;
        hash = hashRow([key, value], hash);
      }
      if (hash !== undefined && hash === end.hash) return true;
    }
    return false;
  });
}

/**
 * Returns two digests that depend on the secret: one that identifies the secret itself, and one of
 * the row's content.
 */
function keyedDigest(row: Buffer, secret: Uint8Array): string[] {
  return ['machine', row].map((data) =>
    createHmac('sha256', secret).update(data).digest('hex').slice(0, DIGEST_CHARACTERS),
  );
}

function digestOf(row: Buffer, isEncrypted: boolean): string {
  const facts = isEncrypted ? `${row.length} ${versionOf(row)} ${createRevisionOf(row)}` : row;
  return createHash('sha256').update(facts).digest('hex').slice(0, DIGEST_CHARACTERS);
}
