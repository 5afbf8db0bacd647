import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { execa } from 'execa';

export const OTHER_USER = 65_534;
const AS_OTHER_USER = { uid: OTHER_USER, gid: OTHER_USER, cwd: '/' };

/** Needs Linux, root, and a Node.js that every user may run. */
export const canBeOtherUser: boolean =
  process.platform === 'linux' &&
  process.getuid?.() === 0 &&
  spawnSync(process.execPath, ['--version'], AS_OTHER_USER).status === 0;

/** Runs JavaScript as another user of this machine, and returns what it prints. */
export async function asOtherUser(code: string, ...argv: string[]): Promise<string> {
  const options = { ...AS_OTHER_USER, env: {}, extendEnv: false };
  return (await execa(process.execPath, ['-e', code, ...argv], options)).stdout;
}

/** A process and all that it has started. */
export function familyOf(pid: number): number[] {
  const children = orEmpty(() => readdirSync(`/proc/${pid}/task`)).flatMap((task) =>
    orEmpty(() => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? []),
  );
  return [pid, ...children.flatMap((child) => familyOf(Number(child)))];
}

/** The TCP ports and the paths of the unix sockets on which exactly this family listens. */
export function listenersOf(pid: number): { ports: number[]; paths: string[] } {
  const open = new Set(
    familyOf(pid).flatMap((id) =>
      orEmpty(() => readdirSync(`/proc/${id}/fd`)).flatMap((name) =>
        orEmpty(() => [readlinkSync(`/proc/${id}/fd/${name}`)]),
      ),
    ),
  );
  const rows = (table: string, inode: number) =>
    orEmpty(() => readFileSync(`/proc/net/${table}`, 'utf8').split('\n'))
      .map((line) => line.trim().split(/\s+/))
      .filter((row) => open.has(`socket:[${row[inode]}]`));
  const ports = [...rows('tcp', 9), ...rows('tcp6', 9)]
    .filter((row) => row[3] === '0A')
    .map((row) => Number.parseInt(row[1]?.slice(-4) ?? '', 16));
  const paths = rows('unix', 6).flatMap((row) => (row[3] === '00010000' && row[7]) || []);
  return { ports: [...new Set(ports)], paths };
}

/** A process may end, or close a file, at any time. */
function orEmpty(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return [];
  }
}
