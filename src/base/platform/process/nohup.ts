import { readFileSync } from 'node:fs';

/** Marks the listener, because the program's bundles each have a copy of this module. */
const IGNORES = 'ignoresHangUp';

/**
 * Lets `nohup` work. Node.js resets all signals before any script runs, so that only traces tell
 * that SIGHUP was to be ignored: the program that the shell has started, the unreadable input that
 * nohup puts in place of a terminal, or a parent that ignores the signal, such as a script.
 */
export function honourNohup(): void {
  if (process.platform === 'win32') return;
  const hasTrace =
    /(^|\/)nohup$/.test(process.env._ ?? '') ||
    /^flags:\s*\d*1$/m.test(processFile('self/fdinfo/0')) ||
    /^SigIgn:\s*\w*[13579bdf]$/m.test(processFile(`${process.ppid}/status`));
  if (!hasTrace || process.stdout.isTTY || isUnderNohup()) return;
  process.on(
    'SIGHUP',
    Object.assign(() => {}, { [IGNORES]: true }),
  );
}

export function isUnderNohup(): boolean {
  return process.listeners('SIGHUP').some((listener) => IGNORES in listener);
}

/** Returns the words that start a child. Node.js resets the signals of its children too. */
export function passingNohupOn(words: [string, ...string[]]): [string, ...string[]] {
  return isUnderNohup() ? ['/bin/sh', '-c', 'trap "" HUP; exec "$0" "$@"', ...words] : words;
}

function processFile(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, 'utf8');
  } catch {
    // Only Linux has these files, and it may hide those of other users.
    return '';
  }
}
