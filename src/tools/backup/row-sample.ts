import { createHash, createHmac } from 'node:crypto';
import type { Fs } from '../../base/platform/files/fs.js';
import { createRevisionOf, versionOf } from '../../protocol/proto/hot/key-value.js';
import {
  encodeRevisionKey,
  mainRevisionOf,
  subRevisionOf,
} from '../../storage/mvcc/revision-key.js';
import { findBucket, openDatabase } from '../files/database/database.js';
import type { Manifest } from './manifest.js';
import type { Segment } from './segments/segment.js';
import { hashRow } from './segments/segment-content.js';

/*
 * A cluster that was restored from a backup has the backup's rows at the same revisions, whatever
 * its id and whichever tool restored it. So a manifest describes a few rows, spread over the keys
 * that exist. For an encrypted backup it describes their size, version and creation, because a hash
 * of their content would confirm a guess. It adds a hash that depends on the machine's secret, by
 * which that machine also tells rows of the same size apart.
 */

export const SAMPLED_ROWS = 16;
const DIGEST_CHARACTERS = 8;

/** Collects {@link Manifest.row_sample}. */
export class RowSample {
  readonly #isEncrypted: boolean;
  readonly #secret: Uint8Array | undefined;
  readonly #entries: string[] = [];

  /** @param secret see machineSecret */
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
  readonly sampled: number;
  /** Equal rows before the first one that differs. Missing rows may have been compacted. */
  readonly equal: number;
  readonly hasOtherRow: boolean;
}

/** Compares a snapshot with the samples of some backups. */
export async function matchSamples(
  fs: Fs,
  snapshot: string,
  manifests: readonly Manifest[],
  secret: Uint8Array | undefined,
): Promise<SampleMatch[]> {
  const database = await openDatabase(fs, snapshot);
  try {
    const bucket = await findBucket(database, 'key');
    const matches: SampleMatch[] = [];
    for (const { row_sample, file } of manifests) {
      const entries = row_sample?.match(/\S+/g) ?? [];
      const match = { sampled: entries.length, equal: 0, hasOtherRow: false };
      for (const [main, sub, digest, machine, content] of entries.map((entry) =>
        entry.split('.'),
      )) {
        const value = await bucket?.get(encodeRevisionKey(Number(main), Number(sub)));
        if (value === undefined) continue;
        const [ownMachine, ownContent] = secret === undefined ? [] : keyedDigest(value, secret);
        match.hasOtherRow =
          digestOf(value, file.encodings.includes('age')) !== digest ||
          (machine === ownMachine && content !== ownContent);
        if (match.hasOtherRow) break;
        match.equal++;
      }
      matches.push(match);
    }
    return matches;
  } finally {
    await database.close();
  }
}

/** Whether a snapshot has the revision with which one of some segments ends. */
export async function hasSegmentEnd(
  fs: Fs,
  snapshot: string,
  segments: readonly Segment[],
): Promise<boolean> {
  const database = await openDatabase(fs, snapshot);
  try {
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
  } finally {
    await database.close();
  }
}

/** Returns a text that stands for the secret, and one for the row. */
function keyedDigest(row: Buffer, secret: Uint8Array): string[] {
  return ['machine', row].map((data) =>
    createHmac('sha256', secret).update(data).digest('hex').slice(0, DIGEST_CHARACTERS),
  );
}

function digestOf(row: Buffer, isEncrypted: boolean): string {
  const facts = isEncrypted ? `${row.length} ${versionOf(row)} ${createRevisionOf(row)}` : row;
  return createHash('sha256').update(facts).digest('hex').slice(0, DIGEST_CHARACTERS);
}
