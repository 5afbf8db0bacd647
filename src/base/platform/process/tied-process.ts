import { spawn } from 'node:child_process';
import { delimiter, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { isErrno } from '../errno.js';

/**
 * Leaves a shell in the background that kills the process group when descriptor 3 closes, and then
 * becomes the program. The shell exists before the program does, so no moment is unguarded.
 */
const TIE = `(trap '' TERM; read _ <&3; kill -s KILL 0) >/dev/null 2>&1 & exec "$@" 3<&-`;

type Environment = Readonly<Record<string, string | undefined>>;

export interface TiedProcess {
  readonly stderr: Readable;
  /** Says how the program has ended, as `exit status 1` or `SIGKILL`, once all of `stderr` has been read. */
  readonly ended: Promise<string>;
  /** Signals the program and all that it has started. Does nothing after its end. */
  signal(name: NodeJS.Signals): void;
}

/**
 * Starts a program that does not outlive this process, even if this one gets SIGKILL. It has a
 * process group of its own, so the terminal's signals do not reach it. Needs `HAS_PROCESS_GROUPS`.
 */
export function startTied(
  [program = '', ...rest]: readonly string[],
  { cwd, environment }: { readonly cwd?: string | undefined; readonly environment: Environment },
): TiedProcess {
  // The program is the one that this process would find, although it works in another directory.
  const file = program.includes('/') ? resolve(program) : program;
  const PATH = environment.PATH?.split(delimiter)
    .map((entry) => resolve(entry))
    .join(delimiter);
  const child = spawn('/bin/sh', ['-c', TIE, 'sh', file, ...rest], {
    cwd,
    env: { ...environment, PATH },
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
    detached: true,
  });
  const stderr = child.stderr as Readable;
  const exited = new Promise<string>((done) => {
    child.once('error', ({ message }) => done(message));
    child.once('exit', (code, signal) => done(signal ?? `exit status ${code}`));
  });
  // A script may end before the program that it has started, which has the same stderr.
  const closed = new Promise((done) => stderr.once('close', done));
  let hasEnded = false;
  const ended = closed
    .then(() => exited)
    .finally(() => {
      hasEnded = true;
      child.stdio[3]?.destroy();
    });
  return {
    stderr,
    ended,
    signal(name) {
      if (hasEnded || child.pid === undefined) return;
      try {
        process.kill(-child.pid, name);
      } catch (error) {
        // macOS answers EPERM for a group whose processes have all ended.
        if (!isErrno(error, 'ESRCH', 'EPERM')) throw error;
      }
    },
  };
}
