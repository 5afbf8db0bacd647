import { errorMessage } from '../../base/errors.js';
import { parseGoUint } from '../../base/flags/flag-values.js';
import { badArguments } from '../exit.js';
import { singleArgument } from '../frame/args/argument-count.js';

/**
 * Parses the member id that is the only argument of a `member` command.
 * @throws CommandFailure
 */
export function memberIdArgument(positionals: readonly string[]): bigint {
  const text = singleArgument(positionals, 'member ID is not provided');
  try {
    return parseGoUint(text, 16);
  } catch (error) {
    const cause = errorMessage(error);
    throw badArguments(`bad member ID arg (${cause}), expecting ID in Hex`);
  }
}
