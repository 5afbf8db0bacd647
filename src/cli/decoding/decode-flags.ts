import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** The flag that names the keys for encrypted Kubernetes values. It has the API server's name. */
export const PROVIDER_CONFIG_FLAG = {
  'encryption-provider-config': valueFlag(
    'string',
    '',
    "the API server's EncryptionConfiguration, to decrypt Kubernetes values",
    { mayBeEmpty: false, aliases: ['encryption-config'] },
  ),
};

/** The flags of the commands that show Kubernetes objects. */
export const DECODE_FLAGS = {
  'show-secrets': boolFlag('print the contents of Kubernetes Secrets'),
  ...PROVIDER_CONFIG_FLAG,
};

/** The options of each command line. The file is read only once, because it may be a pipe. */
const known = new WeakMap<object, DecodeOptions>();

/**
 * Reads those of {@link DECODE_FLAGS} that the command has.
 * @throws CommandFailure if the configuration cannot be read
 */
export async function decodeOptions(
  flags: Readonly<Record<string, unknown>>,
): Promise<DecodeOptions> {
  const showSecrets = flags['show-secrets'] === true;
  const path = flags['encryption-provider-config'];
  if (typeof path !== 'string' || path === '') return { showSecrets };
  const { readEncryptionConfig } = await import('./encryption-file.js');
  const options = known.get(flags) ?? { showSecrets, decryption: await readEncryptionConfig(path) };
  known.set(flags, options);
  return options;
}

/**
 * Ends a command that has shown values.
 * @throws CommandFailure if the given configuration did not decrypt one of them
 */
export function requireDecrypted({ decryption }: DecodeOptions): void {
  const failure = decryption?.firstFailure;
  if (failure !== undefined) throw new CommandFailure(ExitCode.Error, failure);
}
