import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { binaryPath } from '../../../support/binary.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';

/*
 * Runs the built program under strace, which also sees what worker threads, native code and child
 * processes do, and files that exist only for a moment.
 */

export const hasStrace = spawnSync('strace', ['-V']).error === undefined;

/** The calls with which a program begins to put its work in place, or to clear it away. */
const FINISHING_CALLS = '/^(rename|link|rmdir)';
const UNLINKING_CALLS = '/^unlink';
const TRACED_CALLS = `execve,/^(open|creat|mkdir),${FINISHING_CALLS},${UNLINKING_CALLS}`;

const SILENCE_MILLIS = 1000;

export interface Invocation {
  readonly argv: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly stdin: string;
  /** The program gets SIGTERM when its output matches. */
  readonly stopAt?: RegExp | undefined;
  /** Whether such a program may never get that far. It then gets SIGTERM when it falls silent. */
  readonly mayFail?: boolean | undefined;
}

export interface Ran {
  /** stdout and stderr. */
  readonly output: Buffer;
  /** Undefined after a signal. */
  readonly exitCode: number | undefined;
  readonly trace?: Trace;
}

export interface Trace {
  /** The files and directories that were created, with the modes that they got without a umask. */
  readonly created: readonly { path: string; mode: number; isDirectory: boolean }[];
  /** The command lines of all programs that were started, except the first. */
  readonly children: string;
  /** The calls before the first of which the most work is unfinished, if any were made. */
  readonly halfway: string | undefined;
}

/**
 * @param directory the working directory, which also gets the trace for a moment
 * @param killedAt each process gets SIGKILL in place of its first such call. So does the one that
 * would clean up after the others, as when a whole container is killed.
 */
export async function runTraced(
  { argv, environment, stdin, stopAt, mayFail }: Invocation,
  directory: string,
  killedAt?: string,
): Promise<Ran & { readonly trace: Trace }> {
  const file = join(directory, 'trace');
  const tracing = ['-f', '-qq', '-y', '--successful-only', '-s4096', `-o${file}`];
  // The filter makes tracing cheap, but strace hangs if it injects a signal through it.
  const fault = killedAt ? `--inject=${killedAt}:error=EINTR:signal=KILL` : '--seccomp-bpf';
  const program = [process.execPath, binaryPath('etcdkit'), ...argv];
  const line = ['strace', ...tracing, `--trace=${TRACED_CALLS}`, fault, ...program];
  const child = spawn('sh', ['-c', 'umask 0; exec "$@"', 'sh', ...line], {
    cwd: directory,
    env: environment,
    detached: true,
  });
  // With an output file, strace ignores SIGTERM.
  const signal = (name: NodeJS.Signals) => process.kill(-Number(child.pid), name);
  let [output, isStopped] = [Buffer.alloc(0), false];
  const stop = (): void => {
    if (!isStopped && child.exitCode === null) signal('SIGTERM');
    isStopped = true;
  };
  let silence: NodeJS.Timeout | undefined;
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output = Buffer.concat([output, chunk]);
      clearTimeout(silence);
      if (stopAt?.test(`${output}`)) stop();
      else if (stopAt && mayFail) silence = setTimeout(stop, SILENCE_MILLIS);
    });
  }
  let hangs = false;
  const deadline = setTimeout(() => {
    hangs = true;
    signal('SIGKILL');
  }, PATIENCE_MILLIS);
  // A program that does not read its stdin may end before everything is written.
  child.stdin.on('error', () => child.stdin.destroy()).end(stdin);
  const [exitCode] = await once(child, 'close');
  for (const timer of [deadline, silence]) clearTimeout(timer);
  if (hangs) throw new Error(`${argv.join(' ')} does not end: ${output}`);
  const calls = readFileSync(file, 'latin1').split('\n');
  rmSync(file);
  return { output, exitCode: exitCode ?? undefined, trace: traceOf(calls, directory) };
}

function traceOf(calls: readonly string[], directory: string): Trace {
  const created = calls.flatMap((call) => {
    const creation = /^\d+ +(open|creat|mkdir)\w*\((?:\w+<(.*?)>, )?"(.*?)".*, (0\d*)\) /;
    const [, name, parent = directory, path, mode = ''] = creation.exec(call) ?? [];
    if (path === undefined) return [];
    return {
      path: isAbsolute(path) ? path : join(parent, path),
      mode: Number.parseInt(mode, 8),
      isDirectory: name === 'mkdir',
    };
  });
  const isMade = (pattern: string) =>
    calls.some(
      (call) =>
        call.includes(directory) && new RegExp(pattern.slice(1)).test(call.replace(/^\d+ +/, '')),
    );
  const started = calls.filter((call) => /^\d+ +execve\(/.test(call));
  return {
    // A later call that may create a file only opens it.
    created: created.filter(({ path }, at) => at === created.findIndex((it) => it.path === path)),
    children: started.slice(1).join('\n'),
    halfway: [FINISHING_CALLS, UNLINKING_CALLS].find(isMade),
  };
}
