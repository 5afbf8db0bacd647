import { open, stat } from 'node:fs/promises';
import { etcdkitLine } from '../../base/command-variables.js';
import { isErrno } from '../../base/platform/errno.js';
import { shownText } from '../../base/shown-key.js';
import { badArguments } from '../exit.js';

/** How every bundle begins, also after a program has formatted it anew. */
const BUNDLE_START = /^\s*\{\s*"doctor"\s*:\s*\d/;
const START_BYTES = 64;

/**
 * Refuses a `--bundle` that would replace another file than an earlier bundle. People call an archive
 * of logs a bundle too, and may mean that the doctor should read it.
 * @throws CommandFailure
 */
export async function requireReplaceable(path: string): Promise<void> {
  if (await isReplaceable(path)) return;
  throw badArguments(`--bundle would overwrite ${shownText(path)}, which doctor has not written`, {
    hint: `To write a bundle, name a new file. To examine this one:\n  ${etcdkitLine(['doctor', path.replace(/^-/, './-')])}`,
  });
}

async function isReplaceable(path: string): Promise<boolean> {
  // A path that cannot be reached cannot be written either, and the write says why.
  const found = await stat(path).catch((error: unknown) => {
    if (!isErrno(error, 'ENOENT', 'ENOTDIR', 'EACCES', 'ELOOP', 'ENAMETOOLONG')) throw error;
  });
  // Nothing is lost in a pipe or a device, or in the empty file that mktemp makes.
  if (found === undefined || !found.isFile() || found.size === 0) return true;
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(START_BYTES), 0, START_BYTES, 0);
    return BUNDLE_START.test(buffer.toString('utf8', 0, bytesRead));
  } finally {
    await file.close();
  }
}
