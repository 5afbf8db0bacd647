import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Backend } from '../../storage/backend/backend.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { snapshotDatabaseName } from '../../storage/snap/snapshot-file.js';
import type { WalStart } from '../../storage/wal/reader.js';
import { ConsistentIndex } from '../apply/consistent-index.js';
import { snapshotRows } from '../follow/imported-rows.js';
import type { MemberDirectories } from './directories.js';

export interface RecoverSnapshotOptions {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly directories: MemberDirectories;
}

/**
 * Finishes installing a snapshot from the leader if a crash interrupted the installation: the log
 * records the snapshot, but the backend still has the old state. The received database file is kept
 * until the installation is complete.
 * @throws BboltError, BackendOpenError, BackendDamageError if the file is damaged
 */
export async function recoverSnapshot(
  { fs, logger, directories }: RecoverSnapshotOptions,
  { index, term }: WalStart,
  backend: Backend,
): Promise<void> {
  const consistentIndex = new ConsistentIndex(backend);
  if (consistentIndex.index >= index) return;
  // If both are there, a repair may have fetched the bbolt file because the copy is damaged.
  const bbolt = join(directories.snap, snapshotDatabaseName(index));
  const copies = (await fs.stat(bbolt)) === undefined ? backend.copies : undefined;
  const path = copies ? join(directories.snap, snapshotDatabaseName(index, 'lmdb')) : bbolt;
  if ((await fs.stat(path)) === undefined) return;
  logger.info('recovering from the database of a snapshot', { path, 'snapshot-index': index });
  const adopt = (): void => consistentIndex.restoreAtLeast(index, term);
  if (copies) {
    // The start visits the bucket `key` later, before it writes to it.
    (await copies.open(path)).close();
    await copies.replaceWith(path, adopt);
  } else {
    const file = await BboltFile.open(fs, path);
    await backend.replaceWith(snapshotRows(file, index), adopt).finally(() => file.close());
  }
  await backend.commit();
  logger.info('recovered from the database of a snapshot', { path, 'snapshot-index': index });
}
