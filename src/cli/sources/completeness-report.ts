/**
 * Tells the user what an answer may lack (its shortfalls, see `tools/sources/completeness.ts`), and
 * chooses the exit code for that. One table serves all commands that read keys.
 */
import { printableMessage } from '../../base/shown-key.js';
import type { Completeness, ShortfallKind } from '../../tools/sources/completeness.js';
import { CommandFailure } from '../exit.js';
import type { Terminal } from '../frame/terminal/terminal.js';

/** What a command reads for: one state, a list of changes, a search, a comparison, or a write. */
export type ReadPurpose = 'state' | 'changes' | 'search' | 'diff' | 'write';

/**
 * What a shortfall leads to:
 * - a number: it is printed, and the command fails with this exit code
 * - `warn`: it is printed after "Warning:", and the command succeeds
 * - `note`: it is printed as it is, and the command succeeds
 * - `own`: it is not printed here, because the command reports it in its own summary
 */
type Consequence = number | 'warn' | 'note' | 'own';

/**
 * The consequence of each kind of shortfall, by what the command reads for. Scripts rely on these
 * exit codes. `grep` and `diff` fail with 2, because their exit code 1 is an answer: "nothing
 * matches" or "something differs".
 */
const CONSEQUENCES: Record<ShortfallKind, Record<ReadPurpose, Consequence>> = {
  'damaged-file': { state: 1, changes: 1, search: 2, diff: 2, write: 1 },
  'stale-end': { state: 1, changes: 1, search: 2, diff: 2, write: 7 },
  'unusable-backup': { state: 'warn', changes: 1, search: 2, diff: 'warn', write: 'warn' },
  'missing-in-log': { state: 7, changes: 7, search: 2, diff: 2, write: 7 },
  'stale-database': { state: 'warn', changes: 'warn', search: 'warn', diff: 'warn', write: 'warn' },
  caveat: { state: 'warn', changes: 'warn', search: 'warn', diff: 'warn', write: 'warn' },
  'lost-changes': { state: 'note', changes: 'own', search: 'note', diff: 'note', write: 'note' },
};

/**
 * Prints on stderr what an answer may lack.
 * @param said text that the command prints anyway, such as the message of its error; a shortfall
 *   that it contains is not printed again
 */
export function printShortfalls(
  { shortfalls }: Completeness,
  purpose: ReadPurpose,
  terminal: Terminal,
  said = '',
): void {
  for (const { kind, text } of shortfalls) {
    const consequence = CONSEQUENCES[kind][purpose];
    if (consequence === 'own' || said.includes(text)) continue;
    terminal.error(`${consequence === 'warn' ? 'Warning: ' : ''}${printableMessage(text)}\n`);
  }
}

/** @throws CommandFailure with the exit code of the gravest shortfall that has one */
export function requireComplete({ shortfalls }: Completeness, purpose: ReadPurpose): void {
  for (const { kind } of shortfalls) {
    const consequence = CONSEQUENCES[kind][purpose];
    if (typeof consequence === 'number') throw new CommandFailure(consequence, verdictOf(kind));
  }
}

function verdictOf(kind: ShortfallKind): string {
  switch (kind) {
    case 'damaged-file':
      return 'the result may be incomplete or wrong, or contain deleted keys';
    case 'stale-end':
      return 'the result may be out of date, because the end of the backups cannot be read';
    case 'unusable-backup':
      return 'the result may be incomplete';
    default:
      return 'the result is incomplete';
  }
}
