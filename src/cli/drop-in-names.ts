/**
 * etcdkit can stand in for etcd's programs: started through a link named `etcdctl`, it behaves as
 * etcdctl. This file creates and removes such links, for the command `link`. An installation
 * creates none, because they could hide the machine's etcd.
 */

import {
  existsSync,
  lstatSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { delimiter, dirname, join, relative, resolve } from 'node:path';
import { isSystemError } from '../base/platform/errno.js';
import { newPartPath } from '../base/platform/files/temporary-names.js';

/** Names of etcd's programs that this package can replace. */
export const DROP_IN_NAMES = [
  'etcd',
  'etcdctl',
  'etcdutl',
  'etcd-dump-logs',
  'etcd-dump-db',
  'etcd-dump-metrics',
] as const;

/** The bits of a file's mode that let anybody run it. */
const EXECUTABLE = 0o111;

export type DropInName = (typeof DROP_IN_NAMES)[number];

/**
 * What happened to the link for a name: it was created (`linked`) or `removed`, or it was already
 * `present` or `absent`. `taken` means that another program uses the name and was left alone.
 */
export type LinkOutcome = 'linked' | 'present' | 'removed' | 'absent' | 'taken';

export interface LinkOptions {
  /** Directory of this package's programs. */
  readonly programs: string;
  /** Directory on the PATH in which the links are created. It must exist. */
  readonly directory: string;
  /** Whether to replace other programs of the same name. */
  readonly force?: boolean;
}

/** Returns the directory of this package's programs, given the path used to start one of them. */
export function programsOf(program: string): string {
  return dirname(realpathSync(program));
}

/**
 * Creates a link from one of etcd's program names to the program of this package.
 * @throws Error of the file system
 */
export function linkName(name: DropInName, options: LinkOptions): LinkOutcome {
  const { programs, directory, force = false } = options;
  const link = join(directory, name);
  const program = join(programs, `${name}.js`);
  const target = linkTarget(link);
  if (target === program) return 'present';
  if (target !== undefined && !force) return 'taken';
  const toProgram = relative(realpathSync(directory), program);
  if (target === undefined) symlinkSync(toProgram, link);
  else replaceByLink(toProgram, link);
  return 'linked';
}

/** Whether the value of PATH has a directory, under any of its names. */
export function isOnPath(directory: string, searchPath: string): boolean {
  const realPath = (path: string) => (existsSync(path) ? realpathSync(path) : resolve(path));
  return searchPath.split(delimiter).map(realPath).includes(realPath(directory));
}

/**
 * Returns another program of this name on the PATH, which a new link could hide. The next start of
 * `etcd` would then run etcdkit, and convert the member's data directory.
 * @returns undefined if there is none, or if the link's place is not free anyway
 */
export function otherProgram(
  name: DropInName,
  { programs, directory }: LinkOptions,
  searchPath: string,
): string | undefined {
  if (linkTarget(join(directory, name)) !== undefined) return undefined;
  const own = join(programs, `${name}.js`);
  const candidates = searchPath.split(delimiter).map((each) => resolve(each, name));
  return candidates.find((path) => {
    try {
      const stats = statSync(path);
      return stats.isFile() && (stats.mode & EXECUTABLE) !== 0 && realpathSync(path) !== own;
    } catch (error) {
      // A shell too passes over what it cannot reach.
      if (isSystemError(error)) return false;
      throw error;
    }
  });
}

/**
 * Replaces a file by a link. The link is made under a temporary name and then renamed, so the old
 * program is still there if any step fails.
 */
function replaceByLink(target: string, path: string): void {
  const part = newPartPath(path);
  symlinkSync(target, part);
  try {
    renameSync(part, path);
  } catch (error) {
    rmSync(part);
    throw error;
  }
}

/**
 * Removes a link, but only if it points to this package.
 * @throws Error of the file system
 */
export function unlinkName(name: DropInName, { programs, directory }: LinkOptions): LinkOutcome {
  const link = join(directory, name);
  const target = linkTarget(link);
  if (target === undefined) return 'absent';
  if (target !== join(programs, `${name}.js`)) return 'taken';
  rmSync(link);
  return 'removed';
}

/**
 * Returns the target of a link, the path itself if it is not a link, or undefined if nothing exists
 * there.
 */
function linkTarget(path: string): string | undefined {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  return stats.isSymbolicLink() ? resolve(realpathSync(dirname(path)), readlinkSync(path)) : path;
}
