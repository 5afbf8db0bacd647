import type { Fs } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { Bucket, Row } from '../../storage/backend/backend.js';
import { LmdbFile, type LmdbFileTree } from '../../storage/backend/lmdb-file.js';
import { LmdbFileError } from '../../storage/backend/lmdb-page.js';
import { committedRows, WRITTEN_AHEAD_KEY } from '../../storage/backend/written-ahead.js';
import { BboltError } from '../../storage/bbolt/bbolt-error.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import {
  decodeFingerprint,
  type EntryFingerprint,
  FINGERPRINT_KEY,
} from '../../storage/entry-fingerprint.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import { mainRevisionOf } from '../../storage/mvcc/revision-key.js';
import { MetaReader } from '../../storage/offline/meta-reader.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import type { DatabaseFormat } from '../../storage/snap/snapshot-file.js';

interface RowReader {
  /** Yields the rows of a bucket from the highest key to the lowest. */
  rowsDescending(bucket: Bucket): AsyncGenerator<Row>;
  meta(key: Buffer): Promise<Buffer | undefined>;
  close(): Promise<void>;
}

/** A database of etcd or etcdkit, read without a lock and without a change. */
export interface DatabaseFile extends RowReader {
  readonly path: string;
  /** The index of the last applied entry. */
  readonly index: number;
  /** The term of that entry. etcd 3.4 stores none, so it may be 0 or outdated. */
  readonly term: number;
  readonly fingerprint: EntryFingerprint | undefined;
}

export function isDamage(error: unknown): error is Error {
  return (
    error instanceof BboltError ||
    error instanceof LmdbFileError ||
    error instanceof DatabaseRowError ||
    error instanceof DecodeError
  );
}

/** @throws an error for which {@link isDamage} is true; ErrnoException */
export async function openMemberDatabase(
  fs: Fs,
  path: string,
  format: DatabaseFormat,
): Promise<DatabaseFile> {
  const reader =
    format === 'lmdb'
      ? lmdbReader(await LmdbFile.open(fs, path))
      : bboltReader(await BboltFile.open(fs, path));
  const meta = new MetaReader(path, (key) => reader.meta(key));
  try {
    const applied = {
      index: (await meta.getIfSound(META.appliedIndex)) ?? 0,
      term: (await meta.getIfSound(META.term)) ?? 0,
    };
    const fingerprint = decodeFingerprint(await reader.meta(FINGERPRINT_KEY), applied);
    return { ...reader, ...applied, path, fingerprint };
  } catch (error) {
    await reader.close();
    throw error;
  }
}

/** Returns the rows of a small bucket. */
export async function allRows(database: DatabaseFile, bucket: Bucket): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const row of database.rowsDescending(bucket)) rows.push(row);
  return rows;
}

/** Returns the row of the last change of a key. */
export async function newestRow(database: DatabaseFile): Promise<Row | undefined> {
  for await (const row of database.rowsDescending('key')) return row;
  return undefined;
}

/** Returns the revision of the newest row, or 1 if there is none. */
export async function lastRevisionOf(database: DatabaseFile): Promise<number> {
  const newest = await newestRow(database);
  return newest === undefined ? 1 : mainRevisionOf(newest[0]);
}

function bboltReader(file: BboltFile): RowReader {
  return {
    async *rowsDescending(name) {
      const bucket = await file.bucket(name);
      if (bucket === undefined) return;
      for await (const elements of file.walk(bucket, { reverse: true })) {
        for (const { key, value } of elements) yield [key, value];
      }
    },
    meta: async (wanted) => (await file.allRows('meta')).find(([key]) => key.equals(wanted))?.[1],
    close: () => file.close(),
  };
}

function lmdbReader(file: LmdbFile): RowReader {
  const treeOf = async (bucket: Bucket): Promise<LmdbFileTree | undefined> => {
    for await (const { name, tree } of file.tables()) if (String(name) === bucket) return tree;
    return undefined;
  };
  const meta = async (key: Buffer): Promise<Buffer | undefined> => {
    const tree = await treeOf('meta');
    return tree && file.get(tree, key);
  };
  return {
    async *rowsDescending(bucket) {
      const tree = await treeOf(bucket);
      if (tree === undefined) return;
      const aheadFrom = await meta(WRITTEN_AHEAD_KEY);
      for await (const rows of file.rows(tree, { reverse: true })) {
        yield* committedRows(bucket, rows, aheadFrom);
      }
    },
    meta,
    close: () => file.close(),
  };
}
