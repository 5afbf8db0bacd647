import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { binaryPath, type Program } from './binary.js';

/** The output of a program and how it ended. */
export interface RunResult {
  readonly stdout: Buffer;
  readonly stderr: string;
  readonly exitCode: number | NodeJS.Signals;
}

export interface RunOptions {
  readonly stdin?: string | Buffer;
  readonly cwd?: string;
  /** Environment variables in addition to PATH. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** A running program from bin/. */
export interface Running {
  readonly child: ChildProcessWithoutNullStreams;
  readonly done: Promise<RunResult>;
  /** Resolves when stdout contains `text`; rejects if the program ends first. */
  until(text: string): Promise<void>;
}

/** Starts a program from bin/ and leaves its stdin open. */
export function startBinary(
  program: Program,
  argv: readonly string[],
  options: RunOptions = {},
): Running {
  const child = spawn(process.execPath, [binaryPath(program), ...argv], {
    cwd: options.cwd,
    env: { PATH: process.env.PATH ?? '', ...options.environment },
  });
  let printed = Buffer.alloc(0);
  const errors: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => {
    printed = Buffer.concat([printed, chunk]);
  });
  child.stderr.on('data', (chunk: Buffer) => errors.push(chunk));
  // A program that does not read its stdin may end before everything is written.
  child.stdin.on('error', () => child.stdin.destroy());
  const done = once(child, 'close').then(([code, signal]) => ({
    stdout: printed,
    stderr: Buffer.concat(errors).toString(),
    exitCode: code ?? signal,
  }));
  const until = async (text: string): Promise<void> => {
    while (!printed.includes(text)) {
      const more = once(child.stdout, 'data').then(() => undefined);
      const end = await Promise.race([more, done]);
      if (end === undefined || printed.includes(text)) continue;
      throw new Error(`ended with ${end.exitCode} before it printed ${text}: ${end.stderr}`);
    }
  };
  return { child, done, until };
}

/** Runs a program from bin/ until it exits. */
export function runBinary(
  program: Program,
  argv: readonly string[],
  options: RunOptions = {},
): Promise<RunResult> {
  const { child, done } = startBinary(program, argv, options);
  child.stdin.end(options.stdin ?? '');
  return done;
}
