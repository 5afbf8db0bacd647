import { readFileSync } from 'node:fs';

/** Linux counts process times in hundredths of a second (USER_HZ) on every architecture. */
const TICKS_PER_SECOND = 100;

/** Undefined for a process that could not be started. */
type Pid = number | undefined;

/** Returns the peak memory of a process and its children in bytes; 0 if it has ended. */
export function peakOf(pid: Pid): number {
  const own = Number(/^VmHWM:\s+(\d+) kB$/m.exec(read(pid, 'status'))?.[1] ?? 0) * 1024;
  return childrenOf(pid).reduce((sum, child) => sum + peakOf(child), own);
}

/** Returns the CPU time so far of a process and its children, including those that have ended. */
export function cpuSecondsOfTree(pid: Pid): number {
  const stat = read(pid, 'stat');
  // The fields after the name, which may contain spaces: utime, stime, cutime and cstime.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const own = fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
  return childrenOf(pid).reduce((sum, id) => sum + cpuSecondsOfTree(id), own / TICKS_PER_SECOND);
}

/**
 * Kills the descendants of a process that have no children. Their parents live on to wait for
 * them, so their CPU time is not lost.
 */
export function killLeaves(pid: Pid): void {
  for (const child of childrenOf(pid)) {
    if (childrenOf(child).length > 0) killLeaves(child);
    else unlessEnded(() => process.kill(child, 'SIGKILL'));
  }
}

export function killTree(pid: Pid): void {
  const children = childrenOf(pid);
  if (pid !== undefined) unlessEnded(() => process.kill(pid, 'SIGKILL'));
  for (const child of children) killTree(child);
}

export function terminateChildren(pid: Pid): void {
  for (const child of childrenOf(pid)) unlessEnded(() => process.kill(child, 'SIGTERM'));
}

function childrenOf(pid: Pid): number[] {
  return (read(pid, `task/${pid}/children`).match(/\d+/g) ?? []).map(Number);
}

function read(pid: Pid, file: string): string {
  return unlessEnded(() => readFileSync(`/proc/${pid}/${file}`, 'latin1')) ?? '';
}

function unlessEnded<Result>(work: () => Result): Result | undefined {
  try {
    return work();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ESRCH') return undefined;
    throw error;
  }
}
