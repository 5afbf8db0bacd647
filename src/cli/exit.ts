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
  /** Only etcdkit: some Kubernetes objects were not restored. */
  Incomplete: 7,
  BadArguments: 128,
} as const;

/** Exit code that a shell reports for a process ended by SIGPIPE: 128 + 13. */
export const EXIT_BROKEN_PIPE = 141;

interface FailureOptions {
  readonly cause?: unknown;
  readonly hint?: string;
}

/**
 * Ends the command: the program prints `Error: <message>` and exits with `exitCode`. Without a
 * message it prints nothing, because the command has already reported the failure.
 */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure';
  readonly exitCode: number;
  /** A second line for stderr: the likely cause, or what the user can try. */
  readonly hint: string | undefined;

  constructor(exitCode: number, message?: string, options: FailureOptions = {}) {
    super(message ?? '', 'cause' in options ? { cause: options.cause } : {});
    this.exitCode = exitCode;
    this.hint = options.hint;
  }
}

/** Returns the failure for a command line that makes no sense. */
export function badArguments(message: string, options?: FailureOptions): CommandFailure {
  return new CommandFailure(ExitCode.BadArguments, message, options);
}

/** Thrown to print the help page instead of running the command. */
export class HelpRequested extends Error {
  override readonly name = 'HelpRequested';
}
