import { createHash } from 'node:crypto';
import type { Fs } from '../../base/platform/files/fs.js';
import { createRevisionOf, versionOf } from '../../protocol/proto/hot/key-value.js';
import {
  encodeRevisionKey,
  mainRevisionOf,
  subRevisionOf,
} from '../../storage/mvcc/revision-key.js';
import { findBucket, openDatabase } from '../files/database/database.js';
import type { Manifest } from './manifest.js';

/*
 * A cluster that was restored from a backup has the backup's rows at the same revisions, whatever
 * its id and whichever tool restored it. So a manifest describes a few rows, spread over the keys
 * that exist. For an encrypted backup it describes only their size, version and creation, because a
 * hash of their content would confirm a guess.
 */

export const SAMPLED_ROWS = 16;
const DIGEST_CHARACTERS = 8;

/** Collects {@link Manifest.row_sample}. */
export class RowSample {
  readonly #isEncrypted: boolean;
  readonly #entries: string[] = [];

  constructor(isEncrypted: boolean) {
    this.#isEncrypted = isEncrypted;
  }

  /** Add rows in the order of their revisions. */
  add(key: Buffer, value: Buffer): void {
    const digest = digestOf(value, this.#isEncrypted);
    this.#entries.push(`${mainRevisionOf(key)}.${subRevisionOf(key)}.${digest}`);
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
): Promise<SampleMatch[]> {
  const database = await openDatabase(fs, snapshot);
  try {
    const bucket = await findBucket(database, 'key');
    const matches: SampleMatch[] = [];
    for (const { row_sample, file } of manifests) {
      const entries = row_sample?.match(/\S+/g) ?? [];
      const match = { sampled: entries.length, equal: 0, hasOtherRow: false };
      for (const [main, sub, digest] of entries.map((entry) => entry.split('.'))) {
        const value = await bucket?.get(encodeRevisionKey(Number(main), Number(sub)));
        if (value === undefined) continue;
        match.hasOtherRow = digestOf(value, file.encodings.includes('age')) !== digest;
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

function digestOf(row: Buffer, isEncrypted: boolean): string {
  const facts = isEncrypted ? `${row.length} ${versionOf(row)} ${createRevisionOf(row)}` : row;
  return createHash('sha256').update(facts).digest('hex').slice(0, DIGEST_CHARACTERS);
}
