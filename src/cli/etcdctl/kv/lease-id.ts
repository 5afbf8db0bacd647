import { errorMessage } from '../../../base/errors.js';
import { parseGoInt } from '../../../base/flags/flag-values.js';
import { badArguments } from '../../exit.js';

/**
 * Parses a lease id: a signed 64-bit number in hexadecimal.
 * @param name what etcdctl calls the id in its error message
 * @throws CommandFailure
 */
export function leaseIdArgument(text: string, name = 'lease ID arg'): bigint {
  try {
    return parseGoInt(text, 16);
  } catch (error) {
    const cause = errorMessage(error);
    throw badArguments(`bad ${name} (${cause}), expecting ID in Hex`);
  }
}
