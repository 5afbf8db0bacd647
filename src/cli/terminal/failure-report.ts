import { errorMessage, isError } from '../../base/errors.js';
import { withSourcePositions } from '../../base/platform/process/source-positions.js';
import { type Shortfall, shortfallsOf } from '../../base/shortfall.js';
import { printableMessage } from '../../base/shown-key.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';
import type { Terminal } from './terminal.js';

/**
 * Prints the error that ended a command, then a hint if there is one. Stack traces are shown only
 * with `--debug`, because they are of no use to users.
 * @param prefix text before the error message
 * @returns the exit code
 */
export function reportFailure(
  thrown: unknown,
  terminal: Terminal,
  debug: boolean,
  prefix = 'Error: ',
): number {
  const error = toolFailure(thrown);
  const message = printableMessage(errorMessage(error));
  printShortfalls(shortfallsOf(error), errorMessage(error), terminal);
  if (message !== '') terminal.error(`${prefix}${message}\n`);
  if (error instanceof CommandFailure) {
    if (error.hint !== undefined) terminal.error(`${printableMessage(error.hint)}\n`);
    if (debug && isError(error.cause)) terminal.error(stackTrace(error.cause));
    return error.exitCode;
  }
  if (debug && isError(error)) terminal.error(stackTrace(error));
  return ExitCode.Error;
}

/**
 * Ends a command with an error that some shortfalls may explain: an object may not be found because
 * its backup is unreadable. They are printed before the error.
 */
export function failAfterShortfalls(
  error: unknown,
  shortfalls: readonly Shortfall[],
  terminal: Terminal,
): never {
  printShortfalls(shortfalls, errorMessage(error), terminal);
  throw error;
}

/**
 * Is not exported, so that a command cannot print a shortfall and then succeed.
 * @param message the error that follows; a shortfall that it contains is not printed again
 */
function printShortfalls(
  shortfalls: readonly Shortfall[],
  message: string,
  terminal: Terminal,
): void {
  for (const { text } of shortfalls)
    if (!message.includes(text)) terminal.error(`${printableMessage(text)}\n`);
}

function stackTrace({ stack }: Error): string {
  return withSourcePositions(`${printableMessage(String(stack))}\n`);
}
