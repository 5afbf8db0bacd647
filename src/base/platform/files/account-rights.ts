import { readFile, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

/** A user of this machine, with all of its groups. The first group is its own. */
export interface Account {
  readonly uid: number;
  readonly gids: readonly number[];
}

const READ = 0o4;
const WRITE = 0o2;
const SEARCH = 0o1;

/**
 * Finds a user in the machine's own lists. Returns undefined for one that they lack, such as a user
 * of a directory service.
 * @param user a name or a number
 * @param groups names or numbers of further groups
 */
export async function accountOf(
  user: string,
  groups: readonly string[] = [],
): Promise<Account | undefined> {
  const [name = '', , uid, gid] =
    (await rowsOf('/etc/passwd')).find((row) => row[0] === user || row[2] === user) ?? [];
  if (uid === undefined) {
    const gids = groups.map(Number).filter(Number.isInteger);
    return /^\d+$/.test(user) ? { uid: Number(user), gids } : undefined;
  }
  const joined = (await rowsOf('/etc/group')).filter(([group = '', , id = '', users = '']) => {
    return groups.includes(group) || groups.includes(id) || users.split(',').includes(name);
  });
  return { uid: Number(uid), gids: [gid, ...joined.map((row) => row[2])].map(Number) };
}

async function rowsOf(path: string): Promise<string[][]> {
  // Not every system has these files.
  const text = await readFile(path, 'utf8').catch(() => '');
  return text.split('\n').map((line) => line.split(':'));
}

/**
 * Returns the path, or the directory above it, whose owner and mode keep an account out. Access
 * control lists are not considered, and neither is a path that cannot be examined.
 * @param top the highest directory that the account must pass; default: the root
 */
export async function obstacleTo(
  path: string,
  account: Account,
  access: 'read' | 'write',
  top?: string,
): Promise<string | undefined> {
  if (account.uid === 0) return undefined;
  let needed = access === 'read' ? READ : READ | WRITE;
  for (let at = resolve(path); ; at = dirname(at)) {
    const found = await stat(at).catch(() => undefined);
    if (found !== undefined) {
      const shift = found.uid === account.uid ? 6 : account.gids.includes(found.gid) ? 3 : 0;
      if (((found.mode >> shift) & needed) !== needed) return at;
    }
    if (at === dirname(at) || (top !== undefined && at === resolve(top))) return undefined;
    needed = SEARCH;
  }
}
