import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { backupError } from '../../tools/backup/backup-error.js';
import { isBackupName } from '../../tools/stores/file-names.js';
import { locationIn } from '../../tools/stores/locations.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/*
 * How the backup commands name a store and the backups in it. The store is an argument or the value
 * of `--from`. A backup is `STORE/NAME`, NAME as a further argument, or the value of `--tag`.
 */

export const STORE_FLAG = {
  from: valueFlag(
    'string',
    '',
    'the directory or bucket, instead of the argument (default: the store of --context)',
    {
      ifRepeated: 'refuse',
    },
  ),
};

export const TAG_FLAG = {
  tag: valueFlag('string', '', 'take the latest backup that has this tag', {
    ifRepeated: 'refuse',
  }),
};

export const QUIET_FLAG = {
  quiet: boolFlag('print only warnings and errors, and the result of -w json', { short: 'q' }),
};

export interface StoreArguments {
  readonly location: string;
  /** The names of backups in that location. */
  readonly names: readonly string[];
}

/** @throws CommandFailure */
export function storeArguments(
  command: string,
  from: string,
  positionals: readonly string[],
): StoreArguments {
  const [location, ...names] = from === '' ? positionals : [from, ...positionals];
  if (location === undefined) {
    throw badArguments(`${command} requires a directory or bucket, as an argument or with --from`);
  }
  const other = names.find((name) => !isBackupName(name));
  if (other !== undefined)
    throw badArguments(withoutUrlSecrets(`two sources are given: ${location} and ${other}`));
  return { location, names };
}

/**
 * Returns the location of the one backup that is chosen by name or tag, or else of the store.
 * @throws CommandFailure, ToolError
 */
export async function chosenLocation(
  { location, names }: StoreArguments,
  tag: string,
): Promise<string> {
  const [name] = names;
  if (names.length > (tag === '' ? 1 : 0))
    throw badArguments('choose one backup, by its name or with --tag');
  if (name !== undefined) return locationIn(location, name);
  if (tag === '') return location;
  const { taggedLocation } = await import('../../tools/backup/restore/recovered-snapshot.js');
  return taggedLocation(location, tag).catch((error: unknown) => {
    throw backupError(error);
  });
}

/** Returns a function that prints a warning. */
export function warningsTo(terminal: Terminal): (warning: string) => void {
  return (warning) => terminal.error(`Warning: ${warning}\n`);
}
