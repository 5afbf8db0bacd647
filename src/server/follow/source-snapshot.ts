import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { Bucket, Row } from '../../storage/backend/backend.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { FileAppender } from '../../storage/file-appender.js';
import { mainRevisionOf } from '../../storage/mvcc/revision-key.js';
import { HASH_BYTES } from '../../storage/snap/hash-place.js';
import { SnapshotChecksum } from '../../storage/snap/snapshot-checksum.js';
import { unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';

/** A download that gets no block for this long is given up. */
const STALL_MILLIS = 60_000;
const FILE_PREFIX = 'source-';

/** A snapshot of the source in a local file. */
export interface SourceSnapshot {
  /** Returns the rows of a bucket in order, some at a time. */
  rows(bucket: Bucket): AsyncGenerator<Row[]>;
  get(bucket: Bucket, key: string): Promise<Buffer | undefined>;
  /** Returns the revision of the last row of the bucket `key`, or 0. */
  lastRevision(): Promise<number>;
}

/** Downloads a snapshot, checks its hash, passes it to `use`, and removes it. */
export async function withSourceSnapshot<Result>(
  parts: FollowParts,
  signal: AbortSignal,
  use: (snapshot: SourceSnapshot) => Promise<Result>,
): Promise<Result> {
  const { fs } = parts;
  const path = temporaryPath(parts);
  try {
    await writeFile(fs, path, download(parts, signal));
    const file = await BboltFile.open(fs, path);
    try {
      return await use(snapshotOf(file));
    } finally {
      await file.close();
    }
  } finally {
    if ((await fs.stat(path)) !== undefined) await fs.remove(path);
  }
}

/** Returns a new name for a snapshot that is being written or read. */
export function temporaryPath({ directory, log }: FollowParts): string {
  return join(directory, `${FILE_PREFIX}${log.newId().toString(16)}.tmp`);
}

/** Removes the snapshots that a killed process has left. */
export async function removeSourceSnapshots({ fs, directory }: FollowParts): Promise<void> {
  for (const name of await fs.readDirectory(directory)) {
    if (name.startsWith(FILE_PREFIX) && name.endsWith('.tmp'))
      await fs.remove(join(directory, name));
  }
}

/** Writes a private file. With `isDurable`, it is on disk afterwards. */
export async function writeFile(
  fs: Fs,
  path: string,
  blocks: AsyncIterable<Buffer>,
  isDurable = false,
): Promise<void> {
  const file = await fs.open(path, { write: true, create: true, truncate: true, mode: 0o600 });
  const appender = new FileAppender(file, { syncsEarly: isDurable });
  try {
    for await (const block of blocks) await appender.append(block);
    await appender.finish();
    if (isDurable) await file.sync();
  } finally {
    await appender.settled();
    await file.close();
  }
}

/** The last block of a snapshot is the SHA-256 hash of the others. */
async function* download(
  { source, clock }: FollowParts,
  outer: AbortSignal,
): AsyncGenerator<Buffer> {
  const stalled = new AbortController();
  const abort = (): void => stalled.abort();
  outer.throwIfAborted();
  outer.addEventListener('abort', abort);
  let hasProgress = true;
  const timer = clock.setPeriodic(STALL_MILLIS, () => {
    if (!hasProgress) abort();
    hasProgress = false;
  });
  const checksum = new SnapshotChecksum();
  let last: Buffer | undefined;
  try {
    const { signal } = stalled;
    for await (const { blob } of source.caller.serverStream(
      SERVICES.maintenance.snapshot,
      {},
      { signal },
    )) {
      hasProgress = true;
      checksum.update(blob);
      if (last !== undefined) yield last;
      last = blob;
    }
  } catch (error) {
    throw source.explain(error);
  } finally {
    timer.cancel();
    outer.removeEventListener('abort', abort);
  }
  if (last?.length !== HASH_BYTES || checksum.problem() !== undefined) {
    throw unavailable('the snapshot of the source does not match its hash');
  }
}

function snapshotOf(file: BboltFile): SourceSnapshot {
  return {
    async *rows(name) {
      const bucket = await file.bucket(name);
      if (bucket === undefined) return;
      for await (const elements of file.rows(bucket)) {
        yield elements.map(({ key, value }): Row => [key, value]);
      }
    },
    async lastRevision() {
      const bucket = await file.bucket('key');
      if (bucket === undefined) return 0;
      for await (const [last] of file.walk(bucket, { reverse: true })) {
        if (last !== undefined) return mainRevisionOf(last.key);
      }
      return 0;
    },
    async get(name, key) {
      const bucket = await file.bucket(name);
      return bucket && file.get(bucket, Buffer.from(key));
    },
  };
}
