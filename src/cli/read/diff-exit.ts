import { errorMessage } from '../../base/errors.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';

/*
 * Exit codes like those of diff(1): 0 if nothing differs, 1 if something differs, 2 after an error.
 */
export const EXIT_DIFFERENT = 1;
const EXIT_TROUBLE = 2;

/** Converts an error that ended a diff command into a failure with diff's exit code for errors. */
export function diffTrouble(thrown: unknown): unknown {
  const error = toolFailure(thrown);
  if (error instanceof CommandFailure && error.exitCode === ExitCode.BadFeature) return error;
  const message = errorMessage(error);
  const hint = error instanceof CommandFailure ? error.hint : undefined;
  return new CommandFailure(EXIT_TROUBLE, message, { cause: error, hint });
}
