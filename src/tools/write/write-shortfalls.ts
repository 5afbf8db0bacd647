import { counted } from '../../base/counted.js';
import type { Shortfall, ShortfallKind } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { isJoined } from '../sources/abilities.js';
import { Completeness } from '../sources/completeness.js';
import type { KeySource } from '../sources/source.js';
import type { KeyResult, WriteReport } from './write-report.js';

/*
 * Says what a write has left undone, in the same way for every command. Some of that is for the
 * user to decide: a conflict, a lost lease, and a source that may lack keys. These stop a plan
 * before its first write, unless the user has accepted them.
 */

/** The shortfalls that the user has accepted. All default to false. */
export interface Acceptance {
  /** Keys that have another content, or that a live lease holds, may stay as they are. */
  readonly keepsExisting?: boolean | undefined;
  /** Keys whose lease is gone may be left out. */
  readonly skipsLostLeases?: boolean | undefined;
  /** The source may lack keys or changes. */
  readonly allowsIncomplete?: boolean | undefined;
}

export interface Decisions extends Acceptance {
  /** Whether the plan replaces existing keys. Only a concurrent write is then a conflict. */
  readonly overwrites?: boolean | undefined;
}

/** How the user settles each of these. That differs between commands, and from the library. */
export type Remedies = Readonly<Record<keyof Acceptance, string>>;

export const FLAG_REMEDIES: Remedies = {
  keepsExisting: '--overwrite replaces them, and --keep-existing leaves them as they are',
  skipsLostLeases:
    '--skip-lost-leases leaves those keys out, and --without-leases writes them without a lease',
  allowsIncomplete: '--allow-incomplete writes what the source has',
};

/** The ways in which a source may lack keys, although what it has is not damaged. */
const INCOMPLETE: readonly ShortfallKind[] = [
  'missing-in-log',
  'lost-changes',
  'unread',
  'unconfirmed',
];

const CONFLICTS: readonly KeyResult[] = ['kept', 'newer', 'held', 'changed-again'];

/**
 * Returns the reasons for which the keys that were read from a source may be wrong or too few. These
 * are no such reason:
 * - An unusable backup. The states that are read past it are right, and its revisions show as a gap.
 * - A database that may be out of date. `requireLastChanges` has refused it, unless the user has
 *   named a revision that it has.
 * - That nothing proves a backup to be continued by the later history. That is usual after a
 *   compaction, and the keys are those of the backup all the same.
 */
export async function sourceShortfalls(source: KeySource): Promise<Shortfall[]> {
  const { shortfalls } = await Completeness.of(source);
  const doubts = isJoined(source) ? source.joinDoubts().map(({ text }) => text) : [];
  return shortfalls.filter(
    ({ kind, text }) =>
      kind !== 'unusable-backup' && kind !== 'stale-database' && !doubts.includes(text),
  );
}

/**
 * Whether a plan is not begun because of a shortfall. What no flag can settle does not keep the
 * other keys back: a key that is too large, or one that a client keeps changing under `overwrites`.
 */
export function stopsPlan({ kind }: Shortfall, { overwrites }: Decisions): boolean {
  return kind !== 'not-written' && !(kind === 'conflict' && overwrites);
}

/** Returns the shortfalls of a report that the user has not accepted. */
export function writeShortfalls(
  report: WriteReport,
  accepted: Decisions,
  remedies: Remedies,
): Shortfall[] {
  const found: Shortfall[] = [];
  const add = (kind: ShortfallKind, results: readonly KeyResult[], what: string, hint?: string) => {
    const count = report.count(...results);
    if (count === 0) return;
    const first = report.notWritten.find(({ result }) => results.includes(result));
    const example = first ? ` (${shownKey(first.key)}${count > 1 ? ', ...' : ''})` : '';
    found.push({ kind, text: `${what}: ${counted(count, 'key')}${example}`, hint });
  };
  const remedy = accepted.overwrites
    ? 'a client has changed them meanwhile; stop that, and repeat the command'
    : remedies.keepsExisting;
  if (!accepted.keepsExisting) add('conflict', CONFLICTS, 'in conflict', remedy);
  if (!accepted.skipsLostLeases)
    add('lost-lease', ['no-lease'], 'the lease is gone', remedies.skipsLostLeases);
  add(
    'not-written',
    ['too-large'],
    'too large to be written',
    "raise the server's --max-request-bytes and, above 2 MiB, that of this command; then repeat it",
  );
  add(
    'not-written',
    ['deleted-again'],
    'deleted again',
    'a client is still deleting keys, or their lease has ended; stop that, and repeat the command',
  );
  add('not-written', ['refused', 'object'], 'not written');
  for (const each of report.found) {
    if (each.kind === 'conflict') {
      if (!accepted.keepsExisting) found.push(withRemedy(each, remedies.keepsExisting));
    } else if (!INCOMPLETE.includes(each.kind)) found.push(each);
    else if (!accepted.allowsIncomplete) found.push(withRemedy(each, remedies.allowsIncomplete));
  }
  return found;
}

export function withRemedy(shortfall: Shortfall, remedy: string): Shortfall {
  return { ...shortfall, hint: shortfall.hint ? `${shortfall.hint}\n${remedy}` : remedy };
}
