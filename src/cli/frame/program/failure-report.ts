import { errorMessage, isError } from '../../../base/errors.js';
import { withSourcePositions } from '../../../base/platform/process/source-positions.js';
import { printableMessage } from '../../../base/shown-key.js';
import { CommandFailure, ExitCode, toolFailure } from '../../exit.js';
import type { Terminal } from '../terminal/terminal.js';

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
  if (message !== '') terminal.error(`${prefix}${message}\n`);
  if (error instanceof CommandFailure) {
    if (error.hint !== undefined) terminal.error(`${printableMessage(error.hint)}\n`);
    if (debug && isError(error.cause)) terminal.error(stackTrace(error.cause));
    return error.exitCode;
  }
  if (debug && isError(error)) terminal.error(stackTrace(error));
  return ExitCode.Error;
}

function stackTrace({ stack }: Error): string {
  return withSourcePositions(`${printableMessage(String(stack))}\n`);
}
