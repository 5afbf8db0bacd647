import { join } from 'node:path';
import type { CleanupStack } from '../../cleanup-stack.js';
import { linkDirectory } from '../files/places.js';
import { temporaryDirectory } from '../files/temporary-directory.js';

/** The longest path of a unix socket on macOS. Linux allows 4 bytes more. */
const MAX_PATH_BYTES = 103;
const SHORT_PARENT = '/tmp';

/**
 * Returns a path of a directory that is short enough to bind and reach the sockets in it. If its own
 * is too long, as below the TMPDIR of macOS, this is a private link that lasts until `cleanups`.
 * @param longest the longest path of a socket, relative to the directory
 */
export async function socketDirectory(
  directory: string,
  longest: string,
  cleanups: CleanupStack,
): Promise<string> {
  if (Buffer.byteLength(join(directory, longest)) <= MAX_PATH_BYTES) return directory;
  const holder = await temporaryDirectory('etcdkit-link-', {
    parent: SHORT_PARENT,
    leavesRoom: false,
  });
  cleanups.add(() => holder.remove());
  const link = join(holder.path, 's');
  await linkDirectory(directory, link);
  return link;
}
