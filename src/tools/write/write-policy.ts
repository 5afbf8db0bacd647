import type { Shortfall } from '../../base/shortfall.js';
import { ToolError } from '../../base/tool-error.js';

/*
 * Some of what a write would leave undone is for the user to decide, in the same way for every
 * command: a conflict, a lost lease, and a source that may lack keys. These stop a plan before its
 * first write, unless the policy settles them.
 */

/** What the user has chosen. The flags and the options of the exported tools have these names. */
interface WriteChoices {
  readonly overwrite?: boolean | undefined;
  readonly keepExisting?: boolean | undefined;
  readonly takeLeased?: boolean | undefined;
  readonly deleteCreated?: boolean | undefined;
  readonly allowIncomplete?: boolean | undefined;
  readonly lostLeases?: WritePolicy['lostLeases'];
}

/** The rules for one write. The booleans default to false. */
export interface WritePolicy {
  /**
   * Whether a key that has other content than the plan expects is replaced. Otherwise it is a
   * conflict. A key that changes after the plan was made is always one.
   */
  readonly overwrites?: boolean | undefined;
  /** Whether keys that are in conflict may stay as they are, while the others are written. */
  readonly keepsExisting?: boolean | undefined;
  /** Whether a key may be detached from a live lease, as a lock has one. Otherwise it is `held`. */
  readonly takesLeased?: boolean | undefined;
  /** Whether the keys that a restored state lacks are deleted. */
  readonly deletesCreated?: boolean | undefined;
  /**
   * What becomes of a key whose lease the cluster lacks: it stops the plan, it is left out (`skip`),
   * it is written without a lease (`drop`), or the lease is granted with the TTL of the source.
   *
   * The default depends on the source. In its own cluster the lease has ended, and its keys were meant
   * to go with it, so they stop the plan. Another cluster has never had the lease, and grants it.
   */
  readonly lostLeases?: 'stop' | 'skip' | 'drop' | 'grant' | undefined;
  /** Whether the source may lack keys or changes. */
  readonly allowsIncomplete?: boolean | undefined;
}

/** @throws ToolError if the choices contradict each other */
export function policyOf(choices: WriteChoices): WritePolicy {
  const { overwrite = false, keepExisting = false, deleteCreated = false } = choices;
  if (overwrite && keepExisting)
    throw new ToolError('invalid-argument', 'existing keys cannot be both overwritten and kept');
  return {
    overwrites: overwrite,
    keepsExisting: keepExisting,
    takesLeased: overwrite || deleteCreated || choices.takeLeased === true,
    deletesCreated: deleteCreated,
    lostLeases: choices.lostLeases,
    allowsIncomplete: choices.allowIncomplete === true,
  };
}

/** How the user settles each shortfall. That differs between commands, and from the library. */
export type Remedies = Readonly<Record<'conflict' | 'lostLease' | 'incomplete', string>>;

export const FLAG_REMEDIES: Remedies = {
  conflict: '--overwrite replaces them, and --keep-existing leaves them as they are',
  lostLease:
    '--skip-lost-leases leaves those keys out, and --without-leases writes them without a lease',
  incomplete: '--allow-incomplete writes what the source has',
};

/**
 * Whether a plan is not begun because of a shortfall. What no flag can settle does not keep the
 * other keys back: a key that is too large, or one that a client keeps changing under `overwrites`.
 */
export function stopsPlan({ kind }: Shortfall, { overwrites }: WritePolicy): boolean {
  return kind !== 'not-written' && !(kind === 'conflict' && overwrites);
}

export function withRemedy(shortfall: Shortfall, remedy: string): Shortfall {
  return { ...shortfall, hint: shortfall.hint ? `${shortfall.hint}\n${remedy}` : remedy };
}
