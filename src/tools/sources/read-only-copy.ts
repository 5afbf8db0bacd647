import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { FollowState } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { LmdbBackend } from '../../storage/backend/lmdb.js';
import { FOLLOW_STATE_KEY } from '../../storage/follow-rows.js';
import { encodeMainRevision } from '../../storage/mvcc/revision-key.js';
import { findBucket } from '../../storage/offline/database.js';
import { openKeyspace } from '../../storage/offline/keyspace.js';
import { hasHash } from '../../storage/snap/hash-place.js';
import {
  type RestoredCluster,
  restoreSnapshot,
  SnapshotChecksumError,
} from '../files/snapshot-restore/snapshot-restore.js';
import type { SourceDamage } from './completeness.js';
import { ReadableDatabase } from './readable-database.js';

/*
 * Makes a temporary data directory from a snapshot, a database or a data directory, so that `serve
 * --read-only` can start a server on a copy of a past state. Any client can then look at that
 * state, and the source stays untouched.
 */

const AUTH_ENABLED = Buffer.from('authEnabled');
/** Number of rows that are deleted in one turn of the event loop. */
const CHUNK_ROWS = 2_000;

export interface CopyDataOptions {
  /** A snapshot, a database file or a data directory. */
  readonly source: string;
  /** The last revision to copy. If undefined, all revisions are copied. */
  readonly atRevision: number | undefined;
  /** Whether the copy can be read without a login. */
  readonly withoutAuth: boolean;
  /** The cluster of the copy. */
  readonly cluster: RestoredCluster;
  /** An empty directory, in which the data directory is created. */
  readonly directory: string;
  readonly logger: Logger;
  readonly onProgress: (done: number, total: number) => void;
}

export interface CopiedData {
  readonly dataDirectory: string;
  /** The current revision of the copy. */
  readonly revision: number;
  /** Whether the clients of the copy must log in. */
  readonly requiresLogin: boolean;
  /** The parts of the source that could not be read. */
  readonly damage: readonly SourceDamage[];
}

/** Thrown if the source does not have the revision {@link CopyDataOptions.atRevision}. */
class RevisionMissingError extends Error {
  override readonly name = 'RevisionMissingError';
}

/**
 * Creates a data directory with the keys, leases and users of a source. The source may be damaged
 * or in use by a server, and it is not changed.
 * @throws RevisionMissingError if the revision does not exist; the errors of `restoreSnapshot`
 */
export async function copyData(options: CopyDataOptions): Promise<CopiedData> {
  const { source, directory, atRevision } = options;
  const dataDirectory = join(directory, 'data');
  const temporary = join(directory, 'source');
  await nodeFs.makeDirectory(temporary, { mode: 0o700 });
  const database = await ReadableDatabase.open(nodeFs, source, temporary);
  try {
    const mismatches: SourceDamage[] = [];
    const state = await database.read(async (found) => {
      const { currentRevision, compactRevision } = await openKeyspace(found);
      const wanted = atRevision ?? currentRevision;
      requireRevision(wanted, compactRevision, currentRevision);
      await nodeFs.removeTree(dataDirectory);
      if (!(await restore(found.path, dataDirectory, options))) {
        const reason = 'the snapshot does not match its hash: some of its data may be wrong';
        mismatches.push({ file: source, offset: undefined, reason });
      }
      const enabled = await (await findBucket(found, 'auth'))?.get(AUTH_ENABLED);
      return { revision: wanted, requiresLogin: !options.withoutAuth && enabled?.[0] === 1 };
    });
    await trimCopy(join(dataDirectory, 'member', 'snap'), options);
    return { dataDirectory, ...state, damage: [...database.damage, ...mismatches] };
  } finally {
    await database.close();
    await nodeFs.removeTree(temporary);
  }
}

function requireRevision(wanted: number, oldest: number, newest: number): void {
  if (wanted >= oldest && wanted <= newest) return;
  const range = `those left are ${Math.max(1, oldest)} to ${newest}`;
  throw new RevisionMissingError(`it has no revision ${wanted}: ${range}`);
}

/** Returns false if the snapshot does not match its hash. It is restored all the same. */
async function restore(
  path: string,
  dataDirectory: string,
  { logger, cluster, onProgress }: CopyDataOptions,
): Promise<boolean> {
  const request = {
    fs: nodeFs,
    clock: nodeClock,
    logger,
    path,
    dataDirectory,
    walDirectory: join(dataDirectory, 'member', 'wal'),
    cluster,
    format: 'etcdkit',
    bumpRevision: 0n,
    initialMemoryMapBytes: 0n,
    onProgress,
  } as const;
  try {
    await restoreSnapshot({ ...request, skipsHashCheck: !(await hasHash(nodeFs, path)) });
    return true;
  } catch (error) {
    if (!(error instanceof SnapshotChecksumError)) throw error;
    await restoreSnapshot({ ...request, skipsHashCheck: true });
    return false;
  }
}

/** Deletes the revisions after `atRevision`, and disables authentication if requested. */
async function trimCopy(
  directory: string,
  { atRevision, withoutAuth }: CopyDataOptions,
): Promise<void> {
  if (atRevision === undefined && !withoutAuth) return;
  const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
  try {
    if (withoutAuth) backend.put('auth', AUTH_ENABLED, Buffer.of(0));
    if (atRevision === undefined) return;
    const start = encodeMainRevision(atRevision + 1);
    const [change] = backend.range('key', encodeMainRevision(atRevision), start, 1);
    if (change === undefined) {
      // A server takes its current revision from the last row of the bucket `key`. But the history
      // of a standby has revisions without a row, and if the wanted revision is one of them, the
      // copy would start at a lower one. A standby therefore also records its revision in the
      // bucket `meta`, and the same record is written here.
      const state = FollowState.create({ revision: atRevision });
      backend.put('meta', FOLLOW_STATE_KEY, FollowState.encode(state).finish());
    }
    for (;;) {
      const rows = [...backend.range('key', start, undefined, CHUNK_ROWS)];
      for (const [key] of rows) backend.delete('key', key);
      if (rows.length < CHUNK_ROWS) return;
      await backend.commit();
    }
  } finally {
    await backend.close();
  }
}
