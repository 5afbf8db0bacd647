import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { ToolError } from '../../../base/tool-error.js';
import { amendBboltFile } from '../../../storage/bbolt/amend-file.js';
import { chunksOfFile } from '../../../storage/file-chunks.js';
import { isLmdbFile } from '../../../storage/offline/database.js';
import { hashOffsetIn } from '../../../storage/snap/hash-place.js';
import { withHash } from '../../../storage/snap/snapshot-checksum.js';
import { readBboltFile } from '../bbolt/read-bbolt.js';
import { checkFile, damageText } from '../database/verify-file.js';
import { latestRevision, lostRowsFault, planBump, standbyRevision } from './restored-rows.js';

/* The second half of a restore for tools that restore a snapshot file themselves, as k3s does. */

export interface SnapshotFileOptions {
  readonly skipsHashCheck: boolean;
  /** These tools have no flag for it, so the bump is made in the file. 0 changes nothing. */
  readonly bumpRevision: bigint;
}

/**
 * Checks a recovered snapshot, and then returns the bytes of a file that `etcdutl` accepts.
 * @param path a temporary file, which is changed
 * @throws ToolError, ErrnoException
 */
export async function snapshotFileOf(
  path: string,
  { skipsHashCheck, bumpRevision }: SnapshotFileOptions,
): Promise<AsyncIterable<Buffer>> {
  if (await isLmdbFile(nodeFs, path)) {
    const hint = 'restore it to a data directory, and then use the file member/snap/db from there';
    throw new ToolError('invalid-input', `${path} is an etcdkit database, not a snapshot`, {
      hint,
    });
  }
  if (skipsHashCheck) await removeHash(path);
  // As in every restore, it is enough that the rows can be found and read: no better backup may exist.
  const damage =
    damageText(await checkFile(nodeFs, path)) ?? (await readBboltFile(nodeFs, path, lostRowsFault));
  if (damage !== undefined) throw new ToolError('failed', `${path} ${damage}`);
  if (!skipsHashCheck && !(await removeHash(path))) {
    const hint = "a copy of a member's db has no hash: restore it with --skip-hash-check";
    throw new ToolError('failed', 'snapshot missing hash but --skip-hash-check=false', { hint });
  }
  if (bumpRevision > 0n) await bump(path, bumpRevision);
  return withHash(chunksOfFile(nodeFs, path));
}

/** Returns false if the file had none. */
async function removeHash(path: string): Promise<boolean> {
  return withOpenFile(nodeFs, path, { read: true, write: true }, async (file) => {
    const offset = await hashOffsetIn(file);
    if (offset !== undefined) await file.truncate(offset);
    return offset !== undefined;
  });
}

async function bump(path: string, amount: bigint): Promise<void> {
  const { replaced, lastKeyRow } = await readBboltFile(nodeFs, path, async (file) => {
    const meta = await file.allRows('meta');
    const bumped = Math.max(await latestRevision(file), standbyRevision(meta)) + Number(amount);
    if (!Number.isSafeInteger(bumped))
      throw new ToolError('failed', `--bump-revision ${amount} is too large`);
    return planBump(meta, bumped);
  });
  await amendBboltFile(nodeFs, path, { replaced, appended: { bucket: 'key', row: lastKeyRow } });
}
