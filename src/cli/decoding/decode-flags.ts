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

/** The flag of the commands that show differences. It has kubectl's name. */
export const MANAGED_FIELDS_FLAG = {
  'show-managed-fields': boolFlag(
    'also compare managedFields and last-applied-configuration (default in a pipe)',
  ),
};

/** Whether differences leave out the bookkeeping of objects. Scripts have always got it. */
export function hidesBookkeeping(
  {
    flags,
    given,
  }: { readonly flags: Readonly<Record<string, unknown>>; readonly given: ReadonlySet<string> },
  isTerminal: boolean | undefined,
): boolean {
  return given.has('show-managed-fields') ? !flags['show-managed-fields'] : isTerminal === true;
}

/** The options of each command line. The file is read only once, because it may be a pipe. */
const known = new WeakMap<
  object,
  { showSecrets: boolean; decryption?: DecodeOptions['decryption'] }
>();

/**
 * Reads those of {@link DECODE_FLAGS} that the command has.
 * @param keysOfCluster supplies keys if the flag names none. They are known only once a session is
 *   open, so the result of an earlier call gets them too.
 * @throws CommandFailure if the configuration cannot be read
 */
export async function decodeOptions(
  flags: Readonly<Record<string, unknown>>,
  keysOfCluster?: () => Promise<DecodeOptions['decryption']>,
): Promise<DecodeOptions> {
  const options = known.get(flags) ?? { showSecrets: flags['show-secrets'] === true };
  known.set(flags, options);
  const path = flags['encryption-provider-config'];
  if (options.decryption !== undefined || typeof path !== 'string') return options;
  if (path === '') options.decryption = await keysOfCluster?.();
  else options.decryption = await (await import('./encryption-file.js')).readEncryptionConfig(path);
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
