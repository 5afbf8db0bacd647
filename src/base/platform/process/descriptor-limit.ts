import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { IS_LINUX, IS_WINDOWS } from '../system.js';

/** Timeout of the shell command that reads the limit, in milliseconds. */
const SHELL_TIMEOUT_MILLIS = 5000;

/**
 * Returns how many files and connections this process may have open, or undefined if there is no
 * limit or it cannot be determined. Node.js raises the soft limit to the hard limit at startup.
 */
export async function descriptorLimit(): Promise<number | undefined> {
  if (IS_WINDOWS) return undefined;
  if (IS_LINUX) {
    const limits = await readFile('/proc/self/limits', 'utf8').catch(() => '');
    const soft = /^Max open files +(\S+)/m.exec(limits)?.[1];
    if (soft !== undefined) return parseLimit(soft);
  }
  // Without /proc, as on macOS, ask a shell, which inherits the limits of this process. That
  // happens at every start of a server there, so it uses `execFile`: loading execa would slow the
  // start down.
  const { stdout } = await promisify(execFile)('/bin/sh', ['-c', 'ulimit -n'], {
    timeout: SHELL_TIMEOUT_MILLIS,
  }).catch(() => ({ stdout: '' }));
  return parseLimit(stdout.trim());
}

function parseLimit(text: string): number | undefined {
  return /^[0-9]+$/.test(text) ? Number(text) : undefined;
}
