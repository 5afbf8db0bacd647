import type { Flags } from '../../base/flags/declaration.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { DecryptionKeys } from '../../tools/encryption/encryption-keys.js';
import type { LogBackups } from '../../tools/read/backup-times.js';
import { needsUnpacking } from '../../tools/sources/open/source-kind.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { badArguments } from '../exit.js';
import { decryptionKeysOf } from '../sources/key-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { contextOf, keyFilesOf } from './backup-context.js';

interface LogSources {
  /** Empty if `--from` names no log, which is then an argument. */
  readonly log: string;
  /** Undefined if neither `--from` nor the context names any. */
  readonly backups: LogBackups | undefined;
}

/**
 * Divides the values of `--from` into a log and the stores of backups that date it, and adds the
 * stores of the context.
 * @throws CommandFailure
 */
export async function logSources(
  from: readonly string[],
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<LogSources> {
  const named: string[] = [];
  const logs: string[] = [];
  for (const location of new Set(from)) ((await isStore(location)) ? named : logs).push(location);
  const [log = '', surplus] = logs;
  if (surplus !== undefined)
    throw badArguments(withoutUrlSecrets(`two sources are given: ${log} and ${surplus}`), {
      hint: 'a further --from names a directory or bucket of backups',
    });
  const [store] = named;
  if (store !== undefined && log === '' && !(await statOf(input.positionals[0] ?? '')))
    throw badArguments(withoutUrlSecrets(`${store} has backups, and no WAL is given`), {
      hint: 'name the data directory with another --from; "etcdkit history" reads backups alone',
    });
  const context = await contextOf(input, terminal);
  const ofContext = Array.isArray(context.backups) ? context.backups : [];
  if (named.length + ofContext.length === 0) return { log, backups: undefined };
  // The decryption keys are read at most once, because their file may be a pipe.
  let keys: Promise<DecryptionKeys> | undefined;
  const decryptionKeys = () => (keys ??= decryptionKeysOf(keyFilesOf(context), terminal));
  const maxBytes = Number(input.flags['max-unpacked-bytes']);
  return { log, backups: { named, ofContext, decryptionKeys, maxBytes } };
}

/** A packed file is no store here, but the archive of a data directory. */
async function isStore(location: string): Promise<boolean> {
  const mayBeStore = location.includes('://') || (await statOf(location))?.isDirectory === true;
  return mayBeStore && needsUnpacking(location);
}

/** Returns undefined for a path that cannot be examined. Opening it as a log then says why. */
function statOf(path: string): ReturnType<typeof nodeFs.stat> {
  return nodeFs.stat(path).catch((error: unknown) => {
    if (isSystemError(error)) return undefined;
    throw error;
  });
}
