import { join } from 'node:path';
import type { Logger } from '../../../base/logger.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { ConfChange, ConfChangeType, EntryType } from '../../../protocol/proto/gen/raftpb/raft.js';
import { BackendOpenError, type Row } from '../../../storage/backend/backend.js';
import { createLmdbDatabase } from '../../../storage/backend/lmdb-builder.js';
import { checkLmdbFile } from '../../../storage/backend/lmdb-file-check.js';
import { LmdbFileError } from '../../../storage/backend/lmdb-page.js';
import { amendBboltFile } from '../../../storage/bbolt/amend-file.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import type { ConfState } from '../../../storage/conf-state.js';
import type { ImportRecord } from '../../../storage/import-record.js';
import { withImportRecord } from '../../../storage/mvcc/imported-rows.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { endsWithPage, hashOffsetIn } from '../../../storage/snap/hash-place.js';
import {
  SnapshotChecksumError,
  verifyTrailingHash,
} from '../../../storage/snap/snapshot-checksum.js';
import { Snapshotter } from '../../../storage/snap/snapshotter.js';
import { encodeV2Store } from '../../../storage/snap/v2-store-json.js';
import { encodeWalIdentity } from '../../../storage/wal/record-types.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { WalWriter } from '../../../storage/wal/writer.js';
import { readBboltFile } from '../bbolt/read-bbolt.js';
import { DatabaseNotFoundError } from '../database/database.js';
import { checkUserKeys } from '../keys/key-rows.js';
import { restoreMemberDatabase } from './member-database.js';
import { placeSnapshot } from './place-snapshot.js';
import { type RestoreSource, restoreSource } from './restore-source.js';
import { RestoreError, RestoreTarget, type TakeDirectory } from './restore-target.js';
import {
  isReplacedBucket,
  latestRevision,
  lostRowsFault,
  planChanges,
  RESTORED_TERM,
  type RestoredCluster,
  type RowChanges,
  restoredRows,
  type SettingRows,
  standbyRevision,
  withAllBuckets,
  withAuthDisabled,
} from './restored-rows.js';

export type { RestoredCluster };
export { BboltError, RestoreError, SnapshotChecksumError };

/**
 * The format of the restored database. The `etcd` format works with both etcd and etcdkit; etcdkit
 * imports the database at its first start. The `etcdkit` format works only with etcdkit and needs
 * no import.
 */
export type RestoreFormat = 'etcdkit' | 'etcd';

/** Names of the database file in the snap directory. */
const DATABASE_NAMES = { etcdkit: 'db.lmdb', etcd: 'db' } as const;

export interface SnapshotRestoreOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * A file written by `snapshot save`, the database of a member (`db` or `db.lmdb`), or a directory
   * that contains such a database.
   */
  readonly path: string;
  /** Whether the file at `path` is a temporary one, which may be moved instead of copied. */
  readonly isDisposable?: boolean | undefined;
  readonly dataDirectory: string;
  readonly walDirectory: string;
  readonly cluster: RestoredCluster;
  readonly format: RestoreFormat;
  /** Whether to ignore a missing or wrong hash at the end of the file. */
  readonly skipsHashCheck: boolean;
  /** Whether a file of a wrong size gets etcd's message, which does not call it damaged. */
  readonly keepsEtcdMessages?: boolean | undefined;
  /** What has confirmed the rows of a file in etcd's format. Default: nothing. */
  readonly importRecord?: ImportRecord | undefined;
  /**
   * Number to add to the latest revision. All revisions up to the result are marked as compacted. 0
   * changes nothing.
   */
  readonly bumpRevision: bigint;
  /** Whether to turn authentication off. Users, roles and passwords stay. */
  readonly disablesAuth?: boolean | undefined;
  /** This value is only logged; it has no effect. */
  readonly initialMemoryMapBytes: bigint;
  /** Locks the directory, so that two restores cannot write to the same place. */
  readonly takeDirectory?: TakeDirectory;
  /** Called periodically with the bytes processed so far and the total. */
  readonly onProgress?: (done: number, total: number) => void;
  /**
   * Aborts the restore. The restore then removes what it created and rejects with the signal's
   * reason.
   */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Restores a snapshot into a data directory for one member of a new cluster (etcd:
 * etcdutl/snapshot/v3_snapshot.go). The directory is written under a temporary name, checked, and
 * then renamed, so that it is either complete or absent. etcd, in contrast, leaves its files behind
 * when it finds a wrong hash.
 * @throws RestoreError, SnapshotChecksumError with etcd's messages
 * @throws BboltError if the snapshot is damaged
 * @throws ErrnoException if the snapshot cannot be read or the directory cannot be written
 */
export async function restoreSnapshot(options: SnapshotRestoreOptions): Promise<void> {
  const { fs, logger, dataDirectory, walDirectory } = options;
  await RestoreTarget.check(fs, dataDirectory, walDirectory);
  const fields = {
    path: options.path,
    'wal-dir': walDirectory,
    'data-dir': dataDirectory,
    'snap-dir': join(dataDirectory, 'member', 'snap'),
    'initial-memory-map-size': Number(options.initialMemoryMapBytes),
  };
  logger.info('restoring snapshot', fields);
  const { path, isLmdb } = await sourceOf(options);
  await withOpenFile(fs, path, { read: true }, (source) =>
    restoreFrom(source, isLmdb, { ...options, path }),
  );
  logger.info('restored snapshot', fields);
}

async function sourceOf({ fs, path }: SnapshotRestoreOptions): Promise<RestoreSource> {
  try {
    return await restoreSource(fs, path);
  } catch (error) {
    const isKnown = error instanceof DatabaseNotFoundError || error instanceof LmdbFileError;
    if (isKnown) throw new RestoreError(error.message, error);
    // A missing file is reported when it is opened, as in etcd.
    if (isErrno(error, 'ENOENT')) return { path, isLmdb: false };
    throw error;
  }
}

async function restoreFrom(
  source: FileHandle,
  isLmdb: boolean,
  options: SnapshotRestoreOptions,
): Promise<void> {
  const { fs, clock, dataDirectory, walDirectory, takeDirectory, format, cluster } = options;
  if (!options.skipsHashCheck && (await hashOffsetIn(source)) === undefined)
    throw missingHash(await source.size(), options);
  const target = await RestoreTarget.prepare(fs, dataDirectory, walDirectory, takeDirectory);
  const path = join(target.snapDirectory, DATABASE_NAMES[format]);
  try {
    if (isLmdb) await restoreOwn(path, options);
    else await (format === 'etcd' ? restoreBbolt : restoreLmdb)(source, path, options);
    logMembers(options);
    const { snapDirectory, walDirectory: madeWal } = target;
    await writeRestoredLog({ fs, clock, walDirectory: madeWal, snapDirectory }, cluster);
    options.signal?.throwIfAborted();
    await target.finish();
  } catch (error) {
    await target.discard();
    const isCopy = !isLmdb && format === 'etcd';
    throw restoreError(isCopy ? damageOfOriginal(error, options.path) : error, path);
  }
}

/** Only a file that never had a hash may be restored without it. Any other has gained or lost bytes. */
function missingHash(size: number, { keepsEtcdMessages }: SnapshotRestoreOptions): RestoreError {
  const message = 'snapshot missing hash but --skip-hash-check=false';
  if (endsWithPage(size)) {
    const hint = "a copy of a member's db has no hash: restore it with --skip-hash-check";
    return new RestoreError(message, undefined, hint);
  }
  const damage = `the file is damaged: its size, ${size} bytes, is that of neither a snapshot nor a database`;
  const hint = 'copy it again, as a binary file, or restore another one';
  return keepsEtcdMessages
    ? new RestoreError(message, undefined, `${damage}; ${hint}`)
    : new RestoreError(damage, undefined, hint);
}

/** A snapshot is checked in its copy, which is gone when the user reads of its damage. */
function damageOfOriginal(error: unknown, file: string): unknown {
  if (error instanceof BboltError) return new BboltError({ ...error, file }, error.reason);
  if (!(error instanceof DatabaseRowError)) return error;
  return new DatabaseRowError(file, error.bucket, error.key, error.reason, error.place);
}

/**
 * Wraps a file system error in a RestoreError with Go's message. Wraps any other error from the new
 * log or database in a RestoreError with the original message. Returns all other errors unchanged.
 * @param path the path to name if the error has none
 */
function restoreError(error: unknown, path: string): unknown {
  if (error instanceof WalError || error instanceof BackendOpenError) {
    const { cause } = error;
    return isSystemError(cause)
      ? restoreError(cause, path)
      : new RestoreError(error.message, error);
  }
  if (!isSystemError(error)) return error;
  const text = fileErrorText(error.syscall ?? 'write', error.path ?? path, error);
  return new RestoreError(text, error);
}

function logMembers({ logger, cluster }: SnapshotRestoreOptions): void {
  for (const { id, peerUrls } of cluster.peers) {
    logger.info('added member', {
      'cluster-id': cluster.clusterId.toString(16),
      'local-member-id': '0',
      'added-peer-id': id.toString(16),
      'added-peer-peer-urls': peerUrls,
      'added-peer-is-learner': false,
    });
  }
}

/** Restores from a member's LMDB file. Supports both output formats. */
async function restoreOwn(path: string, options: SnapshotRestoreOptions): Promise<void> {
  const { fs, format, signal } = options;
  await restoreMemberDatabase(fs, {
    from: options.path,
    to: path,
    format,
    plan: (rows, latest) => plan(rows, latest, options),
    onProgress: (read, total) => report(options, Math.min(read, total), total),
  });
  if (format === 'etcd') await checkBbolt(fs, path, () => true, signal);
  else await checkLmdbFile(fs, path, { leaves: true });
}

/**
 * Restores a snapshot in etcd's format without rewriting its rows. The file is copied or moved as
 * it is, and checked. Then the few pages that a restore changes, such as those of the members, are
 * appended to it and checked too.
 */
async function restoreBbolt(
  source: FileHandle,
  path: string,
  options: SnapshotRestoreOptions,
): Promise<void> {
  const { fs, signal } = options;
  const onProgress = (done: number, total: number): void => report(options, done, total);
  await placeSnapshot(source, path, { ...options, onProgress }, () =>
    checkBbolt(fs, path, (name) => !isReplacedBucket(name), signal),
  );
  const amendment = await readBboltFile(fs, path, async (copy) => {
    const { replaced, lastKeyRow } = await planOf(copy, options);
    return {
      replaced: await withAllBuckets(copy, replaced),
      ...(lastKeyRow === undefined ? {} : { appended: { bucket: 'key', row: lastKeyRow } }),
    };
  });
  await amendBboltFile(fs, path, amendment);
  // The bucket `key` is large, and was checked above. At most a last row has been added to it
  // since, so reading that row is enough.
  await checkBbolt(fs, path, (name) => name !== 'key', signal);
  await readBboltFile(fs, path, latestRevision);
}

/**
 * Reports progress.
 * @throws the reason of the signal if it is aborted
 */
function report({ onProgress, signal }: SnapshotRestoreOptions, done: number, total: number): void {
  signal?.throwIfAborted();
  onProgress?.(done, total);
}

/**
 * Checks the pages of the chosen buckets, and the rows of the bucket `key`.
 * @throws BboltError
 */
async function checkBbolt(
  fs: Fs,
  path: string,
  isChosen: (bucket: string) => boolean,
  signal: AbortSignal | undefined,
): Promise<void> {
  await readBboltFile(fs, path, async (file) => {
    const use = new PageUse(file.pageCount);
    for await (const bucket of file.buckets(use.visit)) {
      const name = bucket.name.toString('latin1');
      if (!isChosen(name)) continue;
      const isKeys = name === 'key';
      await file.eachLeaf(bucket, use.visit, (leaf) => {
        signal?.throwIfAborted();
        if (isKeys) checkUserKeys(leaf, path);
      });
    }
  });
}

/** Writes the rows to an LMDB file. Checks the hash first, so that no work is wasted. */
async function restoreLmdb(
  source: FileHandle,
  path: string,
  options: SnapshotRestoreOptions,
): Promise<void> {
  const { fs, skipsHashCheck, logger } = options;
  const size = await source.size();
  const total = skipsHashCheck ? size : 2 * size;
  if (!skipsHashCheck) {
    await verifyTrailingHash(fs, options.path, (read) => report(options, read, total));
  }
  await readBboltFile(fs, options.path, async (file) => {
    const changes = await planOf(file, options);
    const rows = restoredRows(file, changes, {
      onProgress: ({ bytes }) => report(options, total - size + bytes, total),
      onUnknownBucket: (name) =>
        logger.warn('skipped a bucket that no version of etcd uses', { name }),
    });
    await createLmdbDatabase(fs, path, withImportRecord(rows, options.importRecord));
  });
  await checkLmdbFile(fs, path, { leaves: true });
}

async function planOf(file: BboltFile, options: SnapshotRestoreOptions): Promise<RowChanges> {
  const fault = await lostRowsFault(file);
  if (fault !== undefined) throw new RestoreError(`the database ${fault}`);
  const latest = options.bumpRevision === 0n ? 0 : await latestRevision(file);
  const rows = { meta: await file.allRows('meta'), auth: await file.allRows('auth') };
  return plan(rows, latest, options);
}

/** @param stored the latest revision of the keys; only used if revisions are bumped */
function plan(rows: SettingRows, stored: number, options: SnapshotRestoreOptions): RowChanges {
  const changes = planNewCluster(rows.meta, stored, options);
  return options.disablesAuth ? withAuthDisabled(changes, rows.auth) : changes;
}

function planNewCluster(
  meta: readonly Row[],
  stored: number,
  options: SnapshotRestoreOptions,
): RowChanges {
  const { logger, bumpRevision, cluster } = options;
  logger.info('Trimming membership information from the backend...');
  if (bumpRevision === 0n) return planChanges(meta, cluster, undefined);
  const latest = Math.max(stored, standbyRevision(meta));
  const bumped = BigInt(latest) + bumpRevision;
  if (bumped > BigInt(Number.MAX_SAFE_INTEGER)) {
    throw new RestoreError(`--bump-revision ${bumpRevision} is too large`);
  }
  logger.info('bumping latest revision', {
    'latest-revision': latest,
    'bump-amount': Number(bumpRevision),
    'new-latest-revision': Number(bumped),
  });
  const changes = planChanges(meta, cluster, Number(bumped));
  logger.info('marking revision compacted', { revision: Number(bumped) });
  return changes;
}

interface RestoredLogOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly walDirectory: string;
  readonly snapDirectory: string;
}

/**
 * Writes the log of a restored member: one entry for each initial member of the cluster, then a
 * snapshot whose file lists the members for etcd up to 3.6. All members of a restored cluster get
 * the same entries.
 */
export async function writeRestoredLog(
  { fs, clock, walDirectory, snapDirectory }: RestoredLogOptions,
  { memberId, clusterId, peers }: RestoredCluster,
): Promise<void> {
  const index = peers.length;
  const confState: ConfState = {
    voters: peers.map(({ id }) => id),
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
  const members = peers.map(({ id, peerUrls }) => {
    return { id, peerUrls, isLearner: false, name: '', clientUrls: [] };
  });
  const data = encodeV2Store({ members, removed: [], clusterVersion: undefined });
  const metadata = encodeWalIdentity({ memberId, clusterId });
  const wal = await WalWriter.create(fs, walDirectory, metadata, { clock });
  try {
    const vote = peers[0]?.id ?? 0n;
    await wal.save({ term: RESTORED_TERM, vote, commit: index }, entriesOf(peers));
    // Write the snapshot file first, because the snapshot record in the log implies that it exists.
    const snapshotter = new Snapshotter(fs, snapDirectory, { clock });
    await snapshotter.save({ index, term: RESTORED_TERM, confState, data });
    await wal.saveSnapshot({ index, term: RESTORED_TERM, confState });
  } finally {
    await wal.close();
  }
}

function entriesOf(peers: RestoredCluster['peers']) {
  return peers.map(({ id, context }, position) => ({
    type: EntryType.EntryConfChange,
    term: RESTORED_TERM,
    index: position + 1,
    data: ConfChange.encode({
      id: 0n,
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: id,
      context,
    }).finish(),
  }));
}
