import { nodeFs } from '../../base/platform/files/node-fs.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { shownLocation } from '../../base/url-secrets.js';

/*
 * scp, rsync, Borg and restic name another machine with a colon, as in `user@host:dir` and
 * `s3:bucket`. These are also valid local paths. Writing there would let users believe that their
 * data has left the machine.
 */

const ADDRESS = String.raw`\d+(?:\.\d+){3}|\[[\da-f:]+\]`;
const REMOTE_SPELLINGS: readonly RegExp[] = [
  // The backends of restic, and our own URLs without their slashes.
  /^(?:s3|gs|az|azure|b2|swift|sftp|rest|rclone):/i,
  new RegExp(String.raw`^[\w.@-]+@(?:[a-z][\w.-]*|${ADDRESS}):`, 'i'),
  new RegExp(String.raw`^(?:(?:[\w-]+\.)+[a-z]{2,}|localhost|${ADDRESS}):`, 'i'),
  // `nas:dir`, `nas:/dir` and `nas:`. A single letter is a drive of Windows, and a colon between
  // two pairs of digits belongs to a time of day, as in `etcd-12:30`.
  /^[a-z][\w.-]+(?!(?<=\d\d):\d\d(?!\d)):/i,
];

export function looksRemote(path: string): boolean {
  return REMOTE_SPELLINGS.some((spelling) => spelling.test(path));
}

/**
 * Refuses a path to write to that looks like a remote one. It makes no difference if the path
 * exists, because a job may have made this mistake every night.
 * @param advice says how to reach the remote place
 * @throws ToolError
 */
export async function requireLocalPath(
  path: string,
  advice = 'Write to a local path, and copy the result.',
): Promise<void> {
  if (!looksRemote(path)) return;
  const shown = shownLocation(path);
  const exists = (await nodeFs.stat(path)) !== undefined;
  const message = `${shownText(shown)} looks like a remote location, but ${exists ? 'is' : 'would be'} a path on this machine`;
  const local = `For the local path with this name, write ${shellWord(`./${shown}`)}`;
  throw new ToolError('invalid-argument', message, { hint: `${advice}\n${local}` });
}
