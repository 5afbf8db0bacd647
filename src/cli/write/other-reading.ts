import type { Flags } from '../../base/flags/declaration.js';
import { repeatedValue } from '../../base/flags/secret-flags.js';
import type { DoubtfulChangesError, Reading } from '../../tools/write/recovery/earlier-runs.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import type { CommandLine } from '../args/flag-set.js';
import { GLOBAL_FLAGS } from '../catalog/global-flags.js';
import { targetFlags, typedFlags } from '../connection/target-flags.js';
import { badArguments, type CommandFailure } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { commandLine } from './undo-command.js';

interface ChangedLine {
  readonly positionals: readonly string[];
  readonly added?: readonly string[];
  /** The names of the user's flags that are left out. */
  readonly without?: readonly string[];
}

/**
 * Returns a command line for one reading of an ambiguous one, ready to paste. It repeats the user's
 * flags, except for their secrets.
 */
export function lineOfReading(
  command: string,
  declared: Flags,
  input: CommandLine,
  { positionals, added = [], without = [] }: ChangedLine,
  { environment }: Terminal,
): string {
  const all: Flags = { ...GLOBAL_FLAGS, ...declared };
  // A second address gets a typed login only as long as no flag names a first one.
  const needsNoFirst = input.given.has('to') && (command === 'revert' || input.given.has('from'));
  const connection = needsNoFirst ? typedFlags(input) : targetFlags(input, environment);
  const isRepeated = (name: string): boolean =>
    !without.includes(name) && !connection.some((word) => word.startsWith(`--${name}=`));
  const own = [...input.given].filter(isRepeated).flatMap((name) =>
    [input.flags[name]].flat().flatMap((value) => {
      if (value === true) return `--${name}`;
      const text = repeatedValue(all[name] ?? {}, value);
      if (text === undefined) return [];
      return `--${name}=${text}${all[name]?.kind === 'duration' ? 'ms' : ''}`;
    }),
  );
  const flags = [...added, ...own, ...connection];
  return commandLine(command, flags, positionals);
}

/** Returns the refusal of changes that are in doubt, with a command line for each reading. */
export function doubtFailure(
  { message, readings }: DoubtfulChangesError,
  lineOf: (run: RevisionRun, added: readonly string[], reading: Reading) => string,
): CommandFailure {
  const lines = readings.map((reading) => {
    const { purpose, run, isGuess, flags = [] } = reading;
    return `To ${purpose}:\n  ${lineOf(run, isGuess ? [...flags, '--dry-run'] : flags, reading)}`;
  });
  return badArguments(`${message}. Nothing was changed.`, { hint: lines.join('\n') });
}
