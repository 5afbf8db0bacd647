import type { Shortfall } from '../../base/shortfall.js';
import { isJoined } from '../sources/abilities.js';
import { Completeness } from '../sources/completeness.js';
import type { KeySource } from '../sources/source.js';

/*
 * Some of what a write would leave undone is for the user to decide, in the same way for every
 * command: a conflict, a lost lease, and a source that may lack keys. These stop a plan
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

/**
 * Returns the reasons for which the keys that were read from a source may be wrong or too few. These
 * are no such reason:
 * - An unusable backup. The states that are read past it are right, and its revisions show as a gap.
 * - A database that may be out of date. `requireLastChanges` has refused it, unless the user has
 *   named a revision that it has.
 * - That nothing proves a backup to be continued by the later history. That is usual after a
 *   compaction, and the keys are those of the backup all the same. `planRevert` has the doubt if
 *   the changes to take back are themselves unproven.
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

export function withRemedy(shortfall: Shortfall, remedy: string): Shortfall {
  return { ...shortfall, hint: shortfall.hint ? `${shortfall.hint}\n${remedy}` : remedy };
}
