/**
 * Runs the user's program for `lock`, `watch` and `exec`, and describes its failure in the words
 * and with the exit code that etcdctl would use.
 */

import { execa } from 'execa';
import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';
import { errnoError, isErrno } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { passingNohupOn } from '../../base/platform/process/nohup.js';
import { HAS_PROCESS_GROUPS, ProcessGroup } from '../../base/platform/process/process-group.js';
import { isKnownMissing } from '../../base/platform/process/program-search.js';
import { forwardEndingSignals } from '../../base/platform/process/signals.js';
import { ExitCode } from '../exit.js';

/** etcdctl's exit code if a signal killed the child process: Go reports -1, which becomes 255. */
const EXIT_BY_SIGNAL = 255;

/** Why a program did not succeed. */
export interface ProgramFailure {
  /** Go's message: `exit status 1`, `signal: killed`. */
  readonly message: string;
  /** The exit code with which etcdctl passes on the failure. */
  readonly exitCode: number;
  /** The signal that ended the program. */
  readonly signal?: string | undefined;
  /** Whether the program did not start. */
  readonly isMissing?: boolean;
}

export interface RunOptions {
  /**
   * `inherit` if the program reads the stdin of this process; by default the program has no stdin.
   */
  readonly stdin?: 'ignore' | 'inherit' | undefined;
  /**
   * Whether SIGTERM, SIGHUP and SIGQUIT to this process are passed on to the program. Default:
   * false.
   */
  readonly passesTermination?: boolean | undefined;
  /**
   * Lets the caller stop the program. When `signal` is aborted, the program and all its descendants
   * get SIGTERM, and SIGKILL after `graceMillis`. To reach them all, the program is started in a
   * process group of its own, and the signals that this process receives are forwarded to that
   * group.
   */
  readonly stop?: { readonly signal: AbortSignal; readonly graceMillis: number } | undefined;
}

/**
 * Runs a program without a shell and waits until it exits. The program writes to the stdout and
 * stderr of this process.
 * @returns undefined if the program succeeded
 */
export async function runProgram(
  [program = '', ...rest]: readonly string[],
  environment: NodeJS.ProcessEnv,
  { stdin = 'ignore', passesTermination = false, stop }: RunOptions = {},
): Promise<ProgramFailure | undefined> {
  if (isKnownMissing(program, environment))
    return startFailure(program, errnoError('ENOENT', 'spawn', program));
  // Start passing signals on to the program before it is started. A signal may arrive as soon as
  // the program runs, which can be before `execa` has returned.
  const stopForwarding = passesTermination
    ? forwardEndingSignals({ kill: (signal) => child.kill(signal) })
    : undefined;
  const group = stop && new ProcessGroup();
  const [file, ...argv] = passingNohupOn([program, ...rest]);
  const child = execa(file, argv, {
    env: environment,
    extendEnv: false,
    stdin,
    stdout: 'inherit',
    stderr: 'inherit',
    reject: false,
    // As with etcdctl, the program keeps running if this process is killed.
    cleanup: false,
    detached: stop !== undefined && HAS_PROCESS_GROUPS,
  });
  if (child.pid !== undefined) group?.setLeader(child.pid);
  let stopped: Promise<void> | undefined;
  const stopGroup = (): void => {
    stopped = group?.stop(stop?.graceMillis ?? 0);
  };
  if (stop?.signal.aborted) stopGroup();
  stop?.signal.addEventListener('abort', stopGroup);
  const result = await child;
  stop?.signal.removeEventListener('abort', stopGroup);
  await stopped;
  group?.release();
  stopForwarding?.();
  return result.failed ? failureOf(program, result) : undefined;
}

/** How a program ended. If it did not start, this is the error of `spawn`. */
interface Ending {
  readonly exitCode?: number | undefined;
  readonly signal?: string | undefined;
}

function failureOf(program: string, ending: Ending): ProgramFailure {
  const { exitCode, signal } = ending;
  if (exitCode !== undefined) return { message: `exit status ${exitCode}`, exitCode };
  if (signal !== undefined) {
    const message = `signal: ${SIGNAL_WORDS[signal] ?? signal}`;
    return { message, exitCode: EXIT_BY_SIGNAL, signal };
  }
  return startFailure(program, ending);
}

function startFailure(program: string, error: unknown): ProgramFailure {
  const isMissing = program === '' || (isErrno(error, 'ENOENT') && !program.includes('/'));
  const message = isMissing
    ? `exec: ${quoteGo(argumentBytes(program))}: executable file not found in $PATH`
    : fileErrorText('fork/exec', program, error);
  return { message, exitCode: ExitCode.Error, isMissing: true };
}

/** Go's names of signals. */
const SIGNAL_WORDS: Readonly<Record<string, string>> = {
  SIGABRT: 'aborted',
  SIGHUP: 'hangup',
  SIGINT: 'interrupt',
  SIGKILL: 'killed',
  SIGPIPE: 'broken pipe',
  SIGQUIT: 'quit',
  SIGSEGV: 'segmentation fault',
  SIGTERM: 'terminated',
};
