import type { OutcomeKind } from '../../../storage/offline/outcome-kinds.js';

/** What became of the request in a log entry. Whatever the files do not prove is `unknown`. */
export interface Outcome {
  readonly kind: OutcomeKind;
  /** The revision that the request made, if it changed keys and the revision is known. */
  readonly revision?: number | undefined;
  /**
   * Whether the request changed keys; undefined if unknown. This can be known although `kind` is
   * not.
   */
  readonly changesKeys: boolean | undefined;
  /** Why the request was refused, or why its outcome is unknown. */
  readonly reason?: string | undefined;
  /** For a transaction: whether its comparisons held, if that is known. */
  readonly succeeded?: boolean | undefined;
  /** Whether the comparisons of its nested transactions held. Set only if it changed keys. */
  readonly nested?: NestedResults | undefined;
}

/**
 * One character for each nested transaction that is reached, in the order of execution: `y` if its
 * comparisons held, `n` if not, and `?` if that is unknown, in which case both branches are reached.
 */
export type NestedResults = string;

/** An answer that may be unknown. */
export type Maybe = boolean | undefined;

/** A number of which only bounds are known. Both are included. */
export interface Bounds {
  readonly low: number;
  readonly high: number;
}

export const UNKNOWN: Outcome = { kind: 'unknown', changesKeys: undefined };

/** Thrown if the log and the assumptions about it cannot both be true. */
export class Contradiction extends Error {
  override readonly name = 'Contradiction';
}
