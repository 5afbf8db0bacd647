/** Tells whether an argument of `doctor` stands for server logs, or for a member's files. */

import { join } from 'node:path';
import { isError } from '../../../base/errors.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { UnpackBudget, UnpackRefusal } from '../../backup/unpacking/refusal.js';
import { memberFormOf } from '../../sources/open/member-form.js';

/** False also for what cannot be opened. It is then opened as a member's files, which says why. */
export async function mayBeLogs(path: string, maxUnpackedBytes: number): Promise<boolean> {
  if (path === '-') return true;
  try {
    const stat = await nodeFs.stat(path);
    if (stat === undefined) return false;
    const form = await memberFormOf(path);
    if (form === 'archive') return await lacksMemberFiles(path, maxUnpackedBytes);
    return form === undefined && !(stat.isDirectory && (await isMeantAsDataDirectory(path)));
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}

/** An emptied data directory counts too, and so does the parent of one, which is a common slip. */
async function isMeantAsDataDirectory(path: string): Promise<boolean> {
  const names = (await nodeFs.readDirectory(path)).filter((name) => name !== 'lost+found');
  if (names.length === 0 || names.includes('member')) return true;
  for (const name of names) {
    const isDirectory = (await nodeFs.stat(join(path, name)))?.isDirectory;
    if (isDirectory && (await nodeFs.stat(join(path, name, 'member'))) !== undefined) return true;
  }
  return false;
}

async function lacksMemberFiles(path: string, maxUnpackedBytes: number): Promise<boolean> {
  const { archivedFiles } = await import('../../backup/unpacking/archive.js');
  const { isMemberFile } = await import('../../sources/open/member-archive.js');
  let hasOtherFiles = false;
  try {
    for await (const { name, isRegular } of archivedFiles(
      nodeFs,
      path,
      new UnpackBudget(maxUnpackedBytes),
    )) {
      if (isMemberFile(name)) return false;
      hasOtherFiles ||= isRegular;
    }
    return true;
  } catch (error) {
    // The files before the damage decide. Either reader meets the damage or limit, and reports it.
    if (isError(error)) return hasOtherFiles && !(error instanceof UnpackRefusal);
    throw error;
  }
}
