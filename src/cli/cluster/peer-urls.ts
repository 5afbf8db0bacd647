import { errorMessage } from '../../base/errors.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';

/**
 * Splits the value of `--peer-urls` at its commas and checks the URLs. They are returned as given;
 * the server normalizes them.
 * @throws CommandFailure
 */
export async function peerUrlsArgument(text: string): Promise<string[]> {
  if (text === '') throw badArguments('member peer urls not provided');
  const { parseMemberUrl } = await import('../../protocol/net/urls.js');
  const urls = text.split(',');
  try {
    for (const url of urls) parseMemberUrl(url);
  } catch (error) {
    const message = errorMessage(error);
    throw new CommandFailure(ExitCode.Error, message);
  }
  return urls;
}
