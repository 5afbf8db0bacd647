import { chmod, lchown, lstat, mkdir, stat, symlink, utimes } from 'node:fs/promises';
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { errnoError } from '../errno.js';
import type { TreeEntry } from './file-tree.js';
import { nodeFs } from './node-fs.js';
import { realPathOf } from './ownership.js';
import { missingDirectories } from './paths.js';
import { isAllowed, unlessMissing } from './places.js';
import { contentOf, kindOf } from './read-tree.js';
import { replaceFile } from './whole-file.js';

/*
 * Puts the entries of a `FileTree` below a directory. Nothing is overwritten. An entry that is
 * already there with the same content is left as it is, so an interrupted run can be repeated.
 */

/** A file never becomes setuid or setgid. */
const FILE_MODE_BITS = 0o777;
const OWNER_BITS = 0o700;
const GROUP_BITS = 0o070;

/**
 * Returns the paths at which something else is in the way of an entry.
 * @throws ErrnoException
 */
export async function conflictsIn(root: string, entries: readonly TreeEntry[]): Promise<string[]> {
  const realRoot = await realPathOf(resolve(root));
  const conflicts: string[] = [];
  for (const entry of entries) {
    if ((await stateOf(realRoot, entry)) === 'different') conflicts.push(join(root, entry.path));
  }
  return conflicts;
}

/**
 * Creates the missing entries in the given order. Each is durable before the next is begun.
 * @returns the files that this user could not give to their owner
 * @throws ErrnoException
 */
export async function writeTree(root: string, entries: readonly TreeEntry[]): Promise<string[]> {
  for (const missing of (await missingDirectories(nodeFs, root)).toReversed()) {
    await mkdir(missing, OWNER_BITS);
    await nodeFs.syncDirectory(dirname(missing));
  }
  const realRoot = await realPathOf(resolve(root));
  const disowned: string[] = [];
  const directoryModes = new Map<string, number>();
  for (const entry of entries) {
    const path = join(realRoot, entry.path);
    const state = await stateOf(realRoot, entry);
    if (state === 'different') throw errnoError('EEXIST', 'create', path);
    if (state === 'same') continue;
    if (entry.kind === 'directory') directoryModes.set(path, await createDirectory(path, entry));
    else if (entry.kind === 'link') await createLink(path, entry);
    else await createFile(path, entry, () => disowned.push(path));
  }
  for (const [path, mode] of [...directoryModes].reverse()) await isAllowed(chmod(path, mode));
  return disowned;
}

/** The directory stays writable for its content. Returns the mode that it gets in the end. */
async function createDirectory(path: string, { uid, gid, mode }: TreeEntry): Promise<number> {
  await mkdir(path, OWNER_BITS);
  // The rights of one group must not pass to another.
  const finalMode = (await isAllowed(lchown(path, uid, gid))) ? mode : mode & ~GROUP_BITS;
  await isAllowed(chmod(path, finalMode | OWNER_BITS));
  await nodeFs.syncDirectory(dirname(path));
  return finalMode;
}

async function createLink(path: string, { uid, gid, content }: TreeEntry): Promise<void> {
  await symlink(content, path);
  await isAllowed(lchown(path, uid, gid));
  await nodeFs.syncDirectory(dirname(path));
}

async function createFile(path: string, entry: TreeEntry, onDisowned: () => void): Promise<void> {
  const { uid, gid, mode, content, modifiedMillis } = entry;
  const access = { uid, gid, mode: mode & FILE_MODE_BITS };
  await replaceFile(nodeFs, path, content, { isNew: true, access, onWarning: onDisowned });
  await isAllowed(utimes(path, new Date(modifiedMillis), new Date(modifiedMillis)));
}

async function stateOf(
  realRoot: string,
  { path: inTree, kind, content }: TreeEntry,
): Promise<'missing' | 'same' | 'different'> {
  const path = join(realRoot, inTree);
  const stats = await lstat(path).catch(unlessMissing);
  if (stats === undefined) return 'missing';
  if (kind === 'directory')
    return (await leadsToDirectoryIn(realRoot, path)) ? 'same' : 'different';
  if (kindOf(stats) !== kind) return 'different';
  return content.equals(await contentOf(path, kind, content.length)) ? 'same' : 'different';
}

/** A link may stand for a directory, as it does for a separate disk, unless it leaves the root. */
async function leadsToDirectoryIn(realRoot: string, path: string): Promise<boolean> {
  if ((await stat(path).catch(unlessMissing))?.isDirectory() !== true) return false;
  const below = relative(realRoot, await realPathOf(path));
  return !isAbsolute(below) && below.split(sep)[0] !== '..';
}
