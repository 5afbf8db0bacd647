import type { Fs } from '../../../base/platform/files/fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { hasBothMetaPages } from '../../../storage/bbolt/page-reader.js';
import { isLmdbFile } from '../../../storage/offline/database.js';
import { hashOffsetIn } from '../../../storage/snap/hash-place.js';
import {
  checkFile,
  type FileCheck,
  type VerifiedFile,
  withReadableParts,
} from '../../files/database/verify-file.js';
import { faultOf, type Progress, withCheck } from './examine-database.js';

/*
 * The verdict on a database file or a snapshot without its log, for `db verify` and for backups. It
 * is the one that `doctor` gives on the same file in a data directory. Unlike there, an error of the
 * disk is thrown, so that no backup is recorded as damaged because of its temporary copy.
 */

const NO_HASH =
  'the file has no hash at its end, so corrupted values cannot be detected; a restore needs --skip-hash-check';
const ONE_META_PAGE =
  "one of the two meta pages is invalid, so the last commit may be missing; a member's WAL would have it";

/**
 * Returns a phrase such as `is damaged: ...`, or undefined if the file is sound.
 * @param path a file, not a directory
 * @throws DatabaseChangedError, ErrnoException
 */
export async function damagePhrase(fs: Fs, path: string): Promise<string | undefined> {
  return faultOf(await withCheck(fs, path, await checkFile(fs, path)));
}

/** Like {@link damagePhrase}. Also says what a sound file holds, or what is left of a damaged one. */
export async function verifyFile(
  fs: Fs,
  path: string,
  onProgress?: Progress,
): Promise<VerifiedFile> {
  const check = await checkFile(fs, path, onProgress);
  const fault = check.isSound ? faultOf(await withCheck(fs, path, check)) : undefined;
  return withReadableParts(fs, path, fault === undefined ? check : damagedAsWhole(`it ${fault}`));
}

/**
 * Returns what the verdict "sound" does not cover in a file of etcd's format that has no log with it.
 * @throws ErrnoException
 */
export async function caveatsOf(fs: Fs, path: string): Promise<string[]> {
  if (await isLmdbFile(fs, path)) return [];
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const caveats: string[] = [];
    if ((await hashOffsetIn(file)) === undefined) caveats.push(NO_HASH);
    if (!(await hasBothMetaPages(file))) caveats.push(ONE_META_PAGE);
    return caveats;
  });
}

/** Describes damage that lies in no single page or row. */
export function damagedAsWhole(reason: string): FileCheck {
  return { isSound: false, damage: { offset: undefined, page: undefined, row: undefined, reason } };
}
