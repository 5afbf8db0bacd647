/**
 * How a command fails: the exit codes, and the error that carries one. Commands throw a
 * {@link CommandFailure}, and `program/main.ts` prints it and exits with its code.
 */

import { errorMessage } from '../base/errors.js';
import { ShortfallError } from '../base/shortfall.js';
import { ToolError, type ToolErrorKind, type ToolErrorOptions } from '../base/tool-error.js';

/** Exit codes of etcdctl and etcdutl (etcd: pkg/cobrautl/error.go). */
export const ExitCode = {
  Success: 0,
  Error: 1,
  BadConnection: 2,
  /** Go's `flag` package rejected the command line. */
  GoUsage: 2,
  InvalidInput: 3,
  BadFeature: 4,
  Interrupted: 5,
  Io: 6,
  /** Only etcdkit has this code. It comes from the table in `base/shortfall.ts`. */
  Incomplete: 7,
  /** Only `lock --try`: another client holds the lock. This is EX_TEMPFAIL of sysexits.h. */
  LockBusy: 75,
  /** Only `lock`: the lock was lost while the program ran. */
  LockLost: 76,
  /** `--timeout` of `lock` or `wait` has run out. timeout(1) uses the same code. */
  TimedOut: 124,
  BadArguments: 128,
} as const;

/** Exit code that a shell reports for a process ended by SIGPIPE: 128 + 13. */
export const EXIT_BROKEN_PIPE = 141;

/**
 * Ends the command: the program prints `Error: <message>` and exits with `exitCode`. Without a
 * message it prints nothing, because the command has already reported the failure.
 */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure';
  readonly exitCode: number;
  /** A second line for stderr: the likely cause, or what the user can try. */
  readonly hint: string | undefined;

  constructor(exitCode: number, message?: string, options: ToolErrorOptions = {}) {
    super(message ?? '', 'cause' in options ? { cause: options.cause } : {});
    this.exitCode = exitCode;
    this.hint = options.hint;
  }
}

/** Returns the failure for a command line that makes no sense. */
export function badArguments(message: string, options?: ToolErrorOptions): CommandFailure {
  return new CommandFailure(ExitCode.BadArguments, message, options);
}

/**
 * Returns the failure of a command that has already explained an error. The error is wrapped,
 * because a session would explain a direct cause again. It still decides the code of `-w json`.
 */
export function reportedFailure(error: unknown, message?: string): CommandFailure {
  const cause = error === undefined ? undefined : new Error(errorMessage(error), { cause: error });
  return new CommandFailure(ExitCode.Error, message, { cause });
}

const TOOL_EXIT_CODES: Readonly<Record<ToolErrorKind, number>> = {
  'invalid-argument': ExitCode.BadArguments,
  'invalid-input': ExitCode.InvalidInput,
  io: ExitCode.Io,
  interrupted: ExitCode.Interrupted,
  failed: ExitCode.Error,
};

/**
 * Turns a {@link ToolError} into a failure with its exit code. Other errors are returned unchanged.
 */
export function toolFailure(error: unknown): unknown {
  if (!(error instanceof ToolError)) return error;
  if (error instanceof ShortfallError)
    return new CommandFailure(error.exitCode, error.verdict, { cause: error, hint: error.hint });
  const { kind, message, hint, cause = error } = error;
  return new CommandFailure(TOOL_EXIT_CODES[kind], message, { cause, hint });
}

/** Thrown to print the help page instead of running the command. */
export class HelpRequested extends Error {
  override readonly name = 'HelpRequested';
}
