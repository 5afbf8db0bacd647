import { readdir, readFile, readlink } from 'node:fs/promises';
import { isErrno } from '../errno.js';

/**
 * Whether a program that this process has started, directly or not, has a file open. If a program's
 * files are closed to us, as after `sudo -u`, it is enough that it runs as the file's owner. False
 * on other systems than Linux.
 * @param link the file as the links in /proc/PID/fd name it
 */
export async function isOfDescendant(link: string, uid: number): Promise<boolean> {
  const processes = await allProcesses();
  const family = new Set([await readlink('/proc/self').catch(() => '')]);
  // A set's loop also visits what is added meanwhile.
  for (const known of family) {
    for (const { id, parent } of processes) if (parent === known) family.add(id);
  }
  for (const { id, uids } of processes) {
    if (!family.has(id)) continue;
    if ((await hasOpen(id, link)) ?? uids.includes(uid)) return true;
  }
  return false;
}

interface Process {
  readonly id: string;
  readonly parent: string;
  /** The real, effective, saved and file system user. */
  readonly uids: readonly number[];
}

async function allProcesses(): Promise<Process[]> {
  const found: Process[] = [];
  for (const id of await readdir('/proc').catch(() => [])) {
    if (!/^\d+$/.test(id)) continue;
    // A process may end at any time.
    const status = await readFile(`/proc/${id}/status`, 'latin1').catch(() => '');
    const [, parent, uids] = /^PPid:\t(\d+)$.*?^Uid:\t([\d\t]+)$/ms.exec(status) ?? [];
    if (parent && uids) found.push({ id, parent, uids: uids.split('\t').map(Number) });
  }
  return found;
}

/** Whether a process has a file open. Undefined if this user may not look into the process. */
export async function hasOpen(id: string, link: string): Promise<boolean | undefined> {
  let isDenied = false;
  const note = (error: unknown): undefined => {
    isDenied ||= isErrno(error, 'EACCES');
    return undefined;
  };
  const names = (await readdir(`/proc/${id}/fd`).catch(note)) ?? [];
  const links = names.map((name) => readlink(`/proc/${id}/fd/${name}`).catch(note));
  const isOpen = (await Promise.all(links)).includes(link);
  return isOpen || (isDenied ? undefined : false);
}
