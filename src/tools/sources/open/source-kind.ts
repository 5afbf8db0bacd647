import { basename } from 'node:path';
import { PACKING_HEAD_BYTES, packingOf } from '../../../base/packing.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readBytes } from '../../../base/platform/files/whole-file.js';
import { isLatest, type RecoveryTarget } from '../../../base/recovery-target.js';
import { ToolError } from '../../../base/tool-error.js';
import { DatabaseNotFoundError, databasePath } from '../../files/database/database.js';
import { backupOf, isBackupName } from '../../stores/file-names.js';
import { isSnapshotFolder } from '../../stores/snapshot-files.js';
import { isEndpoint } from '../endpoint-text.js';

/*
 * Decides whether a source must be unpacked before it can be read. That is so for backups, and for
 * *packed* files, which are compressed or encrypted snapshots. Other sources are read where they
 * are.
 */

/**
 * Refuses `--rev` and `--time` for a source that is not a store of backups. Only from a store can a
 * snapshot of a chosen revision or time be built.
 * @throws ToolError if `state` has a revision or a time
 */
export function requireNoBackups(name: string, state: RecoveryTarget): void {
  if (isLatest(state)) return;
  const pointFlag = state.revision === undefined ? '--time' : '--rev';
  const flag = state.timeline === undefined ? pointFlag : '--timeline';
  const message = `${flag} needs a directory or bucket of backups, which ${name} is not`;
  throw new ToolError('invalid-argument', message);
}

/**
 * Whether a name stands for a bucket, a directory of backups or snapshots, a backup or a packed file.
 * @throws ToolError if the file or directory cannot be read
 */
export async function needsUnpacking(name: string): Promise<boolean> {
  try {
    const found = await nodeFs.stat(name);
    if (found === undefined && isBackupName(basename(name))) return true;
    if (found === undefined) return name.includes('://') && !(await isEndpoint(nodeFs, name));
    if (found.isDirectory) return await holdsBackups(name);
    return backupOf(basename(name)) !== undefined || (found.size > 0 && (await isPacked(name)));
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const message = fileErrorText(error.syscall ?? 'open', name, error);
    throw new ToolError('failed', message, { cause: error });
  }
}

async function holdsBackups(directory: string): Promise<boolean> {
  if (await isSnapshotFolder(directory)) return true;
  try {
    await databasePath(nodeFs, directory);
    return false;
  } catch (error) {
    if (!(error instanceof DatabaseNotFoundError)) throw error;
  }
  const files = await nodeFs.readDirectory(directory);
  return files.some((file) => backupOf(file) !== undefined);
}

async function isPacked(path: string): Promise<boolean> {
  return packingOf(await readBytes(nodeFs, path, PACKING_HEAD_BYTES)) !== undefined;
}
