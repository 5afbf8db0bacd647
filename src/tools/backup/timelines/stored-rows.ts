import { join } from 'node:path';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { ToolError } from '../../../base/tool-error.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { findBucket } from '../../../storage/offline/database.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { openDatabase } from '../../files/database/database.js';
import type { BackupStore } from '../../stores/store.js';
import { backupError } from '../backup-error.js';
import type { Manifest } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import { readHistory } from '../segments/history.js';
import { hashRow } from '../segments/segment-content.js';
import { SegmentReader } from '../segments/segment-store.js';
import { unpackBackup } from '../unpacking/unpack.js';

/*
 * Reads the rows of backups in revision order, with hashes in place of values, so that two
 * timelines can be compared. A *row* is one put or deletion of one key.
 */

/** What is needed to read the content of a store. */
export interface StoreReading {
  readonly store: BackupStore;
  readonly keys?: DecryptionKeys | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface HashedRow {
  /** Empty for the row with which a restore has bumped the revision. */
  readonly key: string;
  readonly revision: number;
  readonly isDeletion: boolean;
  /** Covers the key, its value, lease and version, and the row's revision. */
  readonly hash: number;
}

/** Yields the rows of a full backup, in batches. */
export async function* snapshotRows(
  manifest: Manifest,
  { store, keys, signal }: StoreReading,
): AsyncGenerator<HashedRow[]> {
  const temporary = await temporaryDirectory('etcdkit-timeline-');
  try {
    const path = join(temporary.path, 'snapshot.db');
    await unpackBackup({
      fs: nodeFs,
      store,
      file: manifest.file.name,
      manifest,
      keys,
      signal,
      path,
    });
    const database = await openDatabase(nodeFs, path);
    try {
      for await (const rows of (await findBucket(database, 'key'))?.rows() ?? []) {
        signal?.throwIfAborted();
        yield rows.map(hashedRow);
      }
    } finally {
      await database.close();
    }
  } finally {
    await temporary.remove();
  }
}

/** Yields the rows of a chain's stored changes, from the revision `after + 1` to `last`. */
export async function* changeRows(
  { manifest, segments }: Chain,
  { store, keys, signal }: StoreReading,
  after: number,
  last: number,
): AsyncGenerator<HashedRow[]> {
  const reader = new SegmentReader(store, manifest, keys);
  for await (const records of readHistory(reader, { revision: after }, segments, last)) {
    signal?.throwIfAborted();
    yield records.flatMap((record) => (record.kind === 'key' ? hashedRow(record.row) : []));
  }
}

/** One step of {@link replay}. */
interface ReplayStep {
  readonly revision: number;
  /** In the first step, all keys that exist at the revision. Afterwards, the revision's changes. */
  readonly rows: readonly HashedRow[];
}

/**
 * Yields the state of a chain at the revision `start`, and then each later revision. Files are
 * fetched only as far as the caller reads.
 */
export async function* replay(
  chain: Chain,
  start: number,
  reading: StoreReading,
): AsyncGenerator<ReplayStep> {
  const { manifest, end } = chain;
  const state = new Map<string, HashedRow>();
  let step: { revision: number; rows: HashedRow[] } | undefined;
  const finished = (): ReplayStep => step ?? { revision: start, rows: [...state.values()] };
  const parts = [
    snapshotRows(manifest, reading),
    changeRows(chain, reading, manifest.revision, end.revision),
  ];
  for (const part of parts) {
    for await (const rows of part) {
      for (const row of rows) {
        if (row.revision <= start) applyRow(state, row);
        else if (row.revision === step?.revision) step.rows.push(row);
        else {
          yield finished();
          step = { revision: row.revision, rows: [row] };
        }
      }
    }
  }
  yield finished();
}

/** Applies a row to the keys of a state. The row of a revision bump is no key. */
export function applyRow(state: Map<string, HashedRow>, row: HashedRow): void {
  if (row.isDeletion) state.delete(row.key);
  else if (row.key !== '') state.set(row.key, row);
}

/**
 * Returns why a file of a store could not be read: damage, a missing key, or a refusal.
 * @throws any other error
 */
export function readProblem(error: unknown): string {
  const known = backupError(error);
  if (known instanceof ToolError) return known.message;
  throw error;
}

/**
 * Returns undefined if a file cannot be read. That must not stop a backup, nor a read of other
 * files. Whoever needs the file's changes meets the error again, and reports it.
 */
export function unlessUnreadable<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => void readProblem(error));
}

function hashedRow(row: Row): HashedRow {
  const [rowKey, value] = row;
  return {
    key: value.length === 0 ? '' : keyOf(value).toString('latin1'),
    revision: mainRevisionOf(rowKey),
    isDeletion: isTombstoneKey(rowKey),
    hash: hashRow(row),
  };
}
