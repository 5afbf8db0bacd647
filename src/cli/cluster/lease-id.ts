import { errorMessage } from '../../base/errors.js';
import { parseGoInt } from '../../base/flags/flag-values.js';
import { badArguments } from '../exit.js';

/**
 * Parses a lease id: a signed 64-bit number in hexadecimal.
 * @throws CommandFailure
 */
export function leaseIdArgument(text: string): bigint {
  try {
    return parseGoInt(text, 16);
  } catch (error) {
    const cause = errorMessage(error);
    throw badArguments(`bad lease ID arg (${cause}), expecting ID in Hex`);
  }
}
