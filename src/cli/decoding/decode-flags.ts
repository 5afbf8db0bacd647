import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { CommandFailure, ExitCode } from '../exit.js';

/*
 * The flags that control how stored Kubernetes objects are decoded and shown, and their conversion
 * into the options of `tools/decoding/`. The commands that print values share them.
 */

/**
 * The flag that names the keys for encrypted Kubernetes values. It is spelled like the API
 * server's.
 */
export const PROVIDER_CONFIG_FLAG = {
  'encryption-provider-config': valueFlag(
    'string',
    '',
    "the API server's EncryptionConfiguration, to decrypt Kubernetes values",
    { mayBeEmpty: false },
  ),
};

/** The flags of the commands that show Kubernetes objects. */
export const DECODE_FLAGS = {
  'show-secrets': boolFlag('print the contents of Kubernetes Secrets'),
  ...PROVIDER_CONFIG_FLAG,
};

/** The flag of the commands that show differences. It is spelled like kubectl's. */
export const MANAGED_FIELDS_FLAG = {
  'show-managed-fields': boolFlag(
    'also compare managedFields and last-applied-configuration (default in a pipe)',
  ),
};

/**
 * Whether differences leave out the metadata that changes with every update, such as
 * `managedFields`. By default it is left out on a terminal, and kept in a pipe, where scripts may
 * rely on it.
 */
export function hidesBookkeeping(
  {
    flags,
    given,
  }: { readonly flags: Readonly<Record<string, unknown>>; readonly given: ReadonlySet<string> },
  isTerminal: boolean | undefined,
): boolean {
  return given.has('show-managed-fields') ? !flags['show-managed-fields'] : isTerminal === true;
}

/**
 * The options that have been made for each parsed command line. They are remembered so that the
 * configuration file is read only once, because it may be a pipe.
 */
const known = new WeakMap<
  object,
  { showSecrets: boolean; decryption?: DecodeOptions['decryption'] }
>();

/**
 * Returns the decoding options for those of {@link DECODE_FLAGS} that the command has.
 *
 * All calls for one command line return the same object. This matters because `keysOfCluster` can
 * only be passed once the command has opened its session: the keys are then filled in, and reach
 * the callers that fetched the options earlier too.
 * @param flags as they were parsed. A copy counts as another command line, and lacks those keys.
 * @param keysOfCluster supplies the encryption keys if the flag names no file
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
 * Lets a command that reads `--from context:NAME` decrypt with the keys of that context. The keys
 * of its own context are tried after them, because `diff` reads both clusters. A file that the flag
 * names is used alone.
 */
export async function addKeysOfSource(
  flags: Readonly<Record<string, unknown>>,
  keysOfSource: () => Promise<DecodeOptions['decryption']>,
): Promise<void> {
  const options = known.get(flags);
  if (options === undefined || flags['encryption-provider-config'] !== '') return;
  const [added, earlier] = [await keysOfSource(), options.decryption];
  if (added === undefined || added === earlier) return;
  options.decryption = {
    firstFailure: undefined,
    decrypt(key, value, read) {
      const result = added.decrypt(key, value, read);
      const other = typeof result === 'string' ? earlier?.decrypt(key, value, read) : undefined;
      return typeof other === 'object' ? other : result;
    },
  };
}

/**
 * Adds settings to the result of {@link decodeOptions}. Unlike a plain copy, this one also gets the
 * keys that are filled in later, when the session or a source is opened.
 */
export function extendDecoding<Options extends DecodeOptions, Settings extends object>(
  decoding: Options,
  settings: Settings,
): Options & Settings {
  return {
    ...decoding,
    ...settings,
    get decryption() {
      return decoding.decryption;
    },
  };
}

/**
 * Is called at the end of a command that has shown values, so that it does not succeed with a wrong
 * configuration.
 * @throws CommandFailure if the given configuration did not decrypt one of the values
 */
export function requireDecrypted({ decryption }: DecodeOptions): void {
  const failure = decryption?.firstFailure;
  if (failure !== undefined) throw new CommandFailure(ExitCode.Error, failure);
}
