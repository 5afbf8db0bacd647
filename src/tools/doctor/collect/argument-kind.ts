/** Tells whether an argument of `doctor` stands for server logs, or for a member's files. */

import { join } from 'node:path';
import { isError } from '../../../base/errors.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { archivedFiles } from '../../archives/archive.js';
import { UnpackBudget, UnpackRefusal } from '../../archives/refusal.js';
import { isMemberFile } from '../../sources/open/member-archive.js';
import { memberFormOf } from '../../sources/open/member-form.js';

export type ArgumentKind = 'logs' | 'member' | 'both';

/** An archive of a member's data is searched for logs only if a name in it suggests one. */
const LOG_NAME = /log|journal/i;

/** What cannot be opened counts as a member's files. Opening those says what is wrong. */
export async function argumentKind(path: string, maxUnpackedBytes: number): Promise<ArgumentKind> {
  if (path === '-') return 'logs';
  try {
    const stat = await nodeFs.stat(path);
    if (stat === undefined) return 'member';
    const form = await memberFormOf(path);
    if (form === 'archive') return await archiveKind(path, maxUnpackedBytes);
    if (form !== undefined) return 'member';
    return stat.isDirectory && (await isMeantAsDataDirectory(path)) ? 'member' : 'logs';
  } catch (error) {
    if (isSystemError(error)) return 'member';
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

async function archiveKind(path: string, maxUnpackedBytes: number): Promise<ArgumentKind> {
  const budget = new UnpackBudget(maxUnpackedBytes);
  const seen = { member: false, log: false, other: false };
  try {
    for await (const { name, isRegular } of archivedFiles(nodeFs, path, budget)) {
      if (isMemberFile(name)) seen.member = true;
      else if (isRegular) seen[LOG_NAME.test(name) ? 'log' : 'other'] = true;
      if (seen.member && seen.log) return 'both';
    }
  } catch (error) {
    if (!isError(error)) throw error;
    // The files before the damage decide. Either reader meets the damage or limit, and reports it.
    if (error instanceof UnpackRefusal || !(seen.log || seen.other)) return 'member';
  }
  return seen.member ? 'member' : 'logs';
}
