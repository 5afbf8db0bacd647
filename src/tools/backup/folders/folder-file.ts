import { basename, join } from 'node:path';
import { oneByOne, peek, sha256Of } from '../../../base/chunks.js';
import { packingOf } from '../../../base/packing.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readBytes, removeIfPresent } from '../../../base/platform/files/whole-file.js';
import { isDatabaseDamage } from '../../../storage/offline/database.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import {
  SnapshotChecksumError,
  verifyTrailingHash,
} from '../../../storage/snap/snapshot-checksum.js';
import { archivedFiles } from '../../archives/archive.js';
import { BackupDamage } from '../../archives/damage.js';
import { DATABASE_HEAD_BYTES, isDatabaseHead } from '../../archives/database-head.js';
import { UnpackRefusal } from '../../archives/refusal.js';
import { BackupKeyError, type DecryptionKeys } from '../../encryption/encryption-keys.js';
import { mayBeSnapshot } from '../../stores/snapshot-files.js';
import { type BackupStore, isFileRefusal, readStored } from '../../stores/store.js';
import { ManifestError } from '../manifest.js';
import { NoSnapshotInside } from '../unpacking/foreign-snapshot.js';
import { unpackBackup } from '../unpacking/unpack.js';

/* Opens one file of a folder of snapshots, and says what is wrong with it if that fails. */

export interface FolderAccess {
  readonly store: BackupStore;
  /** A private directory, for one unpacked snapshot at a time. */
  readonly scratch: string;
  readonly keys?: DecryptionKeys | undefined;
  readonly maxBytes?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A snapshot whose checksum is right, if it has one. */
export interface OpenedFile {
  /** The file itself, or an unpacked copy. */
  readonly path: string;
  readonly snapshotBytes: number;
  /** Of the file as it is stored. */
  readonly sha256: string;
}

/** Why a file cannot be used. */
export class FileProblem extends ManifestError {
  /** False if nothing in the file shows that it was ever a snapshot. */
  readonly mayHoldSnapshot: boolean;

  constructor(message: string, mayHoldSnapshot: boolean, refusal?: Error) {
    super(message, false, refusal);
    this.mayHoldSnapshot = mayHoldSnapshot;
  }
}

/**
 * Returns the result of `read`, or the problem of a file that is damaged, refused, or no snapshot.
 * @throws the errors that do not concern this file alone, such as a full disk
 */
export async function readFolderFile<Result>(
  access: FolderAccess,
  file: string,
  read: (opened: OpenedFile) => Promise<Result>,
): Promise<Result | FileProblem> {
  const { store, scratch } = access;
  const unpacked = join(scratch, 'snapshot.db');
  let path = store.locate(file);
  try {
    const head = await headOf(store, file);
    if (packingOf(head) !== undefined) {
      path = unpacked;
      await unpackBackup({ ...access, fs: nodeFs, file, manifest: undefined, path });
    }
    const start = path === unpacked ? await readBytes(nodeFs, path, DATABASE_HEAD_BYTES) : head;
    if (!isDatabaseHead(start)) throw new NoSnapshotInside();
    const snapshotBytes = (await nodeFs.stat(path))?.size ?? 0;
    const sha256 = await sha256Of(store.read(file));
    await verifyTrailingHash(nodeFs, path);
    return await read({ path, snapshotBytes, sha256 });
  } catch (error) {
    if (!(error instanceof UnpackRefusal)) return problemOf(error, file, path);
    return new FileProblem(error.message, await mayHoldSnapshot(store.locate(file)), error);
  } finally {
    await removeIfPresent(nodeFs, unpacked);
  }
}

async function headOf(store: BackupStore, file: string): Promise<Buffer> {
  return (await readStored(store, file, DATABASE_HEAD_BYTES)).subarray(0, DATABASE_HEAD_BYTES);
}

/** False only for an archive of other things, such as the certificates that are saved with a snapshot. */
async function mayHoldSnapshot(path: string): Promise<boolean> {
  try {
    for await (const { name, isRegular, content } of archivedFiles(nodeFs, path)) {
      if (!isRegular || !mayBeSnapshot(basename(name))) continue;
      if (content === undefined) return true;
      const { start } = await peek(oneByOne(content()), DATABASE_HEAD_BYTES);
      if (isDatabaseHead(start) || packingOf(start) !== undefined) return true;
    }
    return false;
  } catch {
    // The file is reported with the reason for which it was refused.
    return true;
  }
}

/** @throws the error, unless it is the fault of the file */
function problemOf(error: unknown, file: string, readPath: string): FileProblem {
  if (error instanceof NoSnapshotInside) return new FileProblem(error.message, false);
  if (error instanceof BackupKeyError || isFileRefusal(error))
    return new FileProblem(error.message, true, error);
  const isDamage =
    error instanceof BackupDamage ||
    error instanceof SnapshotChecksumError ||
    error instanceof DatabaseRowError ||
    isDatabaseDamage(error);
  if (!isDamage) throw error;
  return new FileProblem(
    error.message.replaceAll(readPath, () => file),
    true,
  );
}
