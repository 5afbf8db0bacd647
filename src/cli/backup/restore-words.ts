import { repeatedWords } from '../../base/flags/secret-flags.js';
import type { RestoreWords } from '../../base/recovery-target.js';
import { GLOBAL_FLAGS } from '../catalog/global-flags.js';
import type { UnpackFlags } from '../sources/source-flags.js';

/**
 * Returns the running restore as words, for advice that repeats it. Secrets are left out.
 * @param name the words of the command, such as `etcdkit`, `backup` and `restore`
 */
export function restoreWords(
  name: readonly string[],
  argv: readonly string[],
  flags: UnpackFlags,
): RestoreWords {
  const words = repeatedWords(argv, GLOBAL_FLAGS);
  return { command: [...name, ...words], keyFlags: keyFlagsOf(flags) };
}

/** Returns the flags with which another command decrypts the same backups. */
export function keyFlagsOf(flags: UnpackFlags): string[] {
  const passphrase = flags['passphrase-file'];
  return [
    ...flags.identity.map((path) => `--identity=${path}`),
    ...(passphrase === '' ? [] : [`--passphrase-file=${passphrase}`]),
  ];
}
