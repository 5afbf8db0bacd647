/**
 * `etcdkit exec` runs a user's program, such as a test suite, with a temporary cluster. If that
 * program fails, `exec` ends with the exit code that a shell would report for it.
 */

import { constants } from 'node:os';
import { CommandFailure } from '../exit.js';
import type { ProgramFailure } from '../terminal/run-program.js';

/** A shell reports 127 for a missing program, and 128 + N if signal N killed the program. */
const EXIT_MISSING = 127;
const EXIT_SIGNAL = 128;

/**
 * Returns the failure with which `exec` ends. It has a message only if the program could not be
 * started, because a program that has run prints its own errors.
 */
export function failureAsInShell({
  isMissing,
  message,
  exitCode,
  signal,
}: ProgramFailure): CommandFailure {
  if (isMissing === true) return new CommandFailure(EXIT_MISSING, message);
  if (signal === undefined) return new CommandFailure(exitCode);
  const numbers: Readonly<Record<string, number>> = constants.signals;
  return new CommandFailure(EXIT_SIGNAL + (numbers[signal] ?? 0));
}
