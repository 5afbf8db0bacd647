import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { type Ownership, ownershipOf } from '../../../base/platform/files/ownership.js';
import type { MemberFiles } from './member-files.js';

/** What advice must know about the surroundings of a member's files. */
export interface DirectoryPlace extends Ownership {
  /** Whether the directory cannot be moved: it is a mount point, has other files, or another owner. */
  readonly isFixed: boolean;
  /** A free path in the directory for the old files. */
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
