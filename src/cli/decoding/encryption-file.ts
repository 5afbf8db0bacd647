import {
  type EncryptionConfig,
  EncryptionConfigError,
  parseEncryptionConfig,
} from '../../tools/decoding/encryption-config.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { readConfigFile } from './config-file.js';

/**
 * Reads the keys from the file that `--encryption-provider-config` names. This is a module of its
 * own so that the YAML parser and the ciphers are loaded only when there is such a file.
 * @throws CommandFailure
 */
export async function readEncryptionConfig(path: string): Promise<EncryptionConfig> {
  // The error about a missing file would repeat the keys.
  if (/\bsecret"?\s*:/.test(path))
    throw badArguments('--encryption-provider-config takes the path of a file, not its content');
  const config = await readConfigFile(path);
  try {
    return parseEncryptionConfig(config);
  } catch (error) {
    if (!(error instanceof EncryptionConfigError)) throw error;
    const message = `${path} is not a valid EncryptionConfiguration: ${error.message}`;
    throw new CommandFailure(ExitCode.Error, message, { cause: error });
  }
}
