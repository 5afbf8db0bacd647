import { realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { IS_WINDOWS } from '../system.js';

const READ_BY_ALL = 0o444;
const SEARCH_BY_ALL = 0o111;

/**
 * Whether every user of the machine may read a regular file, by its mode and those of the
 * directories above it. False for all else, and on Windows, whose modes do not tell.
 */
export async function isPublicFile(path: string): Promise<boolean> {
  // A bucket, a pipe or a name that cannot be examined is not known to be public.
  const real = await realpath(path).catch(() => undefined);
  if (IS_WINDOWS || real === undefined) return false;
  const file = await stat(real);
  if (!file.isFile() || (file.mode & READ_BY_ALL) !== READ_BY_ALL) return false;
  for (let at = dirname(real); ; at = dirname(at)) {
    if (((await stat(at)).mode & SEARCH_BY_ALL) !== SEARCH_BY_ALL) return false;
    if (at === dirname(at)) return true;
  }
}
