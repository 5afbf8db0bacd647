import { errorMessage } from '../../base/errors.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';

/**
 * The exit codes of `diff`, which are those of diff(1): 0 if nothing differs, 1 if something
 * differs, 2 after an error. `snapshot diff`, `grep` and `make-mirror --verify` use the same code
 * for errors, because their code 1 is an answer too.
 */
export const EXIT_DIFFERENT = 1;
const EXIT_TROUBLE = 2;

/** The codes that say more than "an error", and mean the same for all commands. */
const KEPT_CODES: readonly number[] = [
  ExitCode.BadFeature,
  ExitCode.Incomplete,
  ExitCode.BadArguments,
];

/** Converts an error that ended such a command into a failure with the exit code 2. */
export function diffTrouble(thrown: unknown): unknown {
  const error = toolFailure(thrown);
  if (error instanceof CommandFailure && KEPT_CODES.includes(error.exitCode)) return error;
  const message = errorMessage(error);
  const hint = error instanceof CommandFailure ? error.hint : undefined;
  return new CommandFailure(EXIT_TROUBLE, message, { cause: error, hint });
}
