import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { type Ownership, ownershipOf } from '../../../base/platform/files/ownership.js';
import type { MemberFiles } from './member-files.js';

/**
 * What `doctor` and `salvage` must know about a data directory to print commands that replace its
 * files: who owns them, whether the directory itself can be moved, and where the old files can go.
 */
export interface DirectoryPlace extends Ownership {
  /**
   * Whether the directory must stay where it is, because it is a mount point, has other files than
   * the member's, or belongs to another user.
   */
  readonly isFixed: boolean;
  /** A path inside the directory that does not exist yet, to which the old files can be moved. */
  readonly keptIn: string;
}

export async function directoryPlace(fs: Fs, files: MemberFiles): Promise<DirectoryPlace> {
  const { dataDirectory, snapDirectory, walDirectory, snapNames = [], hasWalDirectory } = files;
  const segments = hasWalDirectory ? await fs.readDirectory(walDirectory) : [];
  const paths = [
    ...[join(dataDirectory, 'member'), snapDirectory, walDirectory],
    ...snapNames
      .filter((name) => /^db(\.lmdb)?$/.test(name))
      .map((name) => join(snapDirectory, name)),
    ...segments.filter((name) => name.endsWith('.wal')).map((name) => join(walDirectory, name)),
  ];
  const ownership = await ownershipOf(dataDirectory, paths);
  const names = await fs.readDirectory(dataDirectory);
  let kept = 'before-repair';
  for (let count = 2; names.includes(kept); count++) kept = `before-repair-${count}`;
  const isFixed = ownership.isMountPoint || names.length > 1 || ownership.owner !== undefined;
  return { ...ownership, isFixed, keptIn: join(dataDirectory, kept) };
}
