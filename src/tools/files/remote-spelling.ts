import { nodeFs } from '../../base/platform/files/node-fs.js';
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
  // `nas:/dir`, `nas:~/dir`, `nas::module` and `nas:`. A single letter is a drive of Windows.
  /^[a-z][\w.-]+:(?:[/~:]|$)/i,
];
/** `nas:etcd` may name a host, but `backups:old` has the same form. */
const MAYBE_REMOTE = /^[a-z][\w.-]+:[a-z]/i;

/**
 * Checks a local path for the look of a remote one. A path that exists is accepted, because earlier
 * releases have written there.
 * @param advice says how to reach the remote place
 * @returns a warning, if the path is accepted but may be a mistake
 * @throws ToolError
 */
export async function checkLocalPath(path: string, advice: string): Promise<string | undefined> {
  const isRemote = REMOTE_SPELLINGS.some((spelling) => spelling.test(path));
  if (!isRemote && !MAYBE_REMOTE.test(path)) return undefined;
  const exists = (await nodeFs.stat(path)) !== undefined;
  const shown = shownText(shownLocation(path));
  if (isRemote && !exists) {
    const message = `${shown} looks like a remote location, but would be a path on this machine`;
    const hint = `${advice}\nFor a local path with this name, put ./ before it.`;
    throw new ToolError('invalid-argument', message, { hint });
  }
  if (!isRemote && exists) return undefined;
  return `${shown} is a local path on this machine, not a remote location; if that is meant, put ./ before it`;
}
