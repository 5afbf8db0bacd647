import {
  type EncryptionConfig,
  EncryptionConfigError,
  parseEncryptionConfig,
} from '../../tools/decoding/encryption-config.js';
import type { AtRestConfig } from '../../tools/nodes/at-rest-keys.js';
import { refusalOf } from '../../tools/nodes/encryption-refusal.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { openConfigFile } from './config-file.js';

/**
 * Reads the keys from the file that `--encryption-provider-config` names. This is a module of its
 * own so that the YAML parser and the ciphers are loaded only when there is such a file.
 * @throws CommandFailure
 */
export async function readEncryptionConfig(path: string): Promise<EncryptionConfig> {
  return (await readAtRestConfigFile(path)).keys;
}

/**
 * Also says why an API server would not start with the file. Its keys may be of use all the same.
 * @throws CommandFailure
 */
export async function readAtRestConfigFile(
  path: string,
): Promise<AtRestConfig & { readonly keys: EncryptionConfig }> {
  // The error about a missing file would repeat the keys.
  if (/\bsecret"?\s*:/.test(path))
    throw badArguments('--encryption-provider-config takes the path of a file, not its content');
  const file = await openConfigFile(path);
  try {
    return { path, keys: parseEncryptionConfig(file.content), refusal: refusalOf(file) };
  } catch (error) {
    if (!(error instanceof EncryptionConfigError)) throw error;
    const message = `${path} is not a valid EncryptionConfiguration: ${error.message}`;
    throw new CommandFailure(ExitCode.Error, message, { cause: error });
  }
}
