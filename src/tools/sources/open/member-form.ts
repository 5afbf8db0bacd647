import { basename, join, resolve } from 'node:path';
import { isError } from '../../../base/errors.js';
import { PACKING_HEAD_BYTES, packingOf } from '../../../base/packing.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isReadOnce, linkDirectory } from '../../../base/platform/files/places.js';
import { readBytes } from '../../../base/platform/files/whole-file.js';
import { UnpackBudget } from '../../archives/refusal.js';
import type { ArchiveOptions } from './member-archive.js';

/*
 * A member's files often arrive as an archive, or as a copy of only the directory `member`. The
 * tools expect a data directory, so these forms are turned into one.
 */

export type MemberForm = 'archive' | 'member' | 'renamed member';

/** Returns undefined for anything that is read as it is, or is no member's files. */
export async function memberFormOf(path: string): Promise<MemberForm | undefined> {
  try {
    const stat = await nodeFs.stat(path);
    if (stat?.isDirectory) return await directoryFormOf(path);
    if (!stat?.size || (await isReadOnce(path))) return undefined;
    const isPacked = packingOf(await readBytes(nodeFs, path, PACKING_HEAD_BYTES)) !== undefined;
    return isPacked && (await isMemberArchive(path)) ? 'archive' : undefined;
  } catch (error) {
    // The caller opens the path next, and reports this in its own words.
    if (isSystemError(error)) return undefined;
    throw error;
  }
}

/**
 * Returns the path under which the tools can read a member's files.
 * @param newPath returns a place in a private temporary directory
 * @throws ToolError
 */
export async function asDataDirectory(
  path: string,
  form: MemberForm,
  newPath: () => Promise<string>,
  options: ArchiveOptions,
): Promise<string> {
  if (form === 'member') return join(path, '..');
  const target = await newPath();
  await nodeFs.makeDirectory(target, { recursive: true, mode: 0o700 });
  if (form === 'renamed member') {
    await linkDirectory(path, join(target, 'member'));
    return target;
  }
  const { unpackMember } = await import('./member-archive.js');
  return unpackMember(path, target, options);
}

async function directoryFormOf(path: string): Promise<MemberForm | undefined> {
  const has = async (name: string) => (await nodeFs.stat(join(path, name))) !== undefined;
  if (!(await has('snap')) || (await has('member'))) return undefined;
  if (basename(resolve(path)) === 'member') return 'member';
  // Other directories have a `snap` too, such as a home directory on Ubuntu.
  const isOfMember = (await has('wal')) || (await has('snap/db')) || (await has('snap/db.lmdb'));
  return isOfMember ? 'renamed member' : undefined;
}

/** A zip archive without a WAL is read as a snapshot, such as those of k3s and RKE. */
async function isMemberArchive(path: string): Promise<boolean> {
  const { archivedFiles, openPacked } = await import('../../archives/archive.js');
  try {
    const content = await openPacked(nodeFs, path);
    await content.close();
    if (content.packing !== 'zip' || content.depth > 0) return content.packing === 'tar';
    // Only the table of contents is read here. The limit on the size applies when it is unpacked.
    const budget = new UnpackBudget(Number.POSITIVE_INFINITY);
    for await (const { name } of archivedFiles(nodeFs, path, budget)) {
      if (/\.wal(\.broken)?$/.test(name)) return true;
    }
    return false;
  } catch (error) {
    // The libraries have no class for damage. Reading the file as a snapshot reports it.
    if (isError(error)) return false;
    throw error;
  }
}
