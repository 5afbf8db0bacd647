import { shownKey } from './shown-key.js';

/*
 * Decides whether a later state of a cluster has the same history as an earlier one. Ids and
 * revisions do not prove that: a restored cluster can have its old id, and reach its old revisions
 * again with other changes.
 *
 * Callers gather what evidence they can, and `judgeHistory` weighs it. A compaction erases evidence,
 * so the answer may be `unknown`. Each caller states how it treats that.
 */

/** What one comparison has shown. Undefined if it has shown nothing. */
export type HistoryEvidence = Agreement | Objection | undefined;

/** Both have the change of this revision. Histories never merge, so they share all earlier ones. */
interface Agreement {
  readonly kind: 'agreement';
  readonly revision: number;
}

/** A `contradiction` cannot occur in one history. A `suspicion` may have a harmless cause. */
interface Objection {
  readonly kind: 'contradiction' | 'suspicion';
  readonly reason: string;
}

export interface HistoryMatch {
  readonly kind: 'same' | 'different' | 'unknown';
  /** Both are known to have the same history up to this revision. 0 if they are `different`. */
  readonly provenRevision: number;
  /** Whether the answer is `unknown`, and something points to a restore. */
  readonly isSuspect: boolean;
  readonly reason: string;
}

/** Every cluster begins with this revision, and without keys. */
const EMPTY_REVISION = 1;

export function agreement(revision: number): HistoryEvidence {
  return { kind: 'agreement', revision };
}

export function contradiction(reason: string): HistoryEvidence {
  return { kind: 'contradiction', reason };
}

export function suspicion(reason: string): HistoryEvidence {
  return { kind: 'suspicion', reason };
}

/** Returns whether two histories are the same up to a revision. */
export function judgeHistory(revision: number, evidence: readonly HistoryEvidence[]): HistoryMatch {
  let provenRevision = EMPTY_REVISION;
  let doubt: string | undefined;
  for (const each of evidence) {
    // It outweighs any agreement, because clients may repeat a write after a restore.
    if (each?.kind === 'contradiction')
      return { kind: 'different', provenRevision: 0, isSuspect: false, reason: each.reason };
    if (each?.kind === 'agreement') provenRevision = Math.max(provenRevision, each.revision);
    if (each?.kind === 'suspicion') doubt ??= each.reason;
  }
  if (provenRevision >= revision) {
    const reason = `they agree about revision ${revision}`;
    return { kind: 'same', provenRevision: revision, isSuspect: false, reason };
  }
  const reason = doubt ?? `no change after revision ${provenRevision} could be compared`;
  return { kind: 'unknown', provenRevision, isSuspect: doubt !== undefined, reason };
}

/** How far the Raft log was at a revision. The term is 0 if it is not known. */
export interface LogPosition {
  readonly revision: number;
  readonly term: number;
  readonly index: number;
}

/**
 * Looks for a Raft log that was started anew, as a restore does even if it raises the revision.
 * The caller must know which position is the later one: at one and the same revision, two members
 * may be at different entries.
 */
export function compareLogs(earlier: LogPosition, later: LogPosition): HistoryEvidence {
  if ((later.term > 0 && later.term < earlier.term) || later.index < earlier.index)
    return contradiction('the cluster was restored in between');
  // Each revision takes an entry, except in a standby, which applies several at once.
  if (later.index - earlier.index < later.revision - earlier.revision)
    return suspicion('the cluster seems to have been restored in between');
  return undefined;
}

/** One version of a key. A `version` of 0 means that it and `createRevision` are not known. */
export interface KeyVersion {
  readonly modRevision: number;
  readonly createRevision: number;
  readonly version: number;
}

/** One key in two states. It is undefined where it does not exist. */
interface KeyComparison {
  readonly key: Buffer;
  /** The revision of the earlier state. */
  readonly revision: number;
  readonly before: KeyVersion | undefined;
  readonly after: KeyVersion | undefined;
  /** Whether `after` is from a later revision, because `revision` is compacted there. */
  readonly isLater: boolean;
  /** Undefined if the values were not read. The key can then only contradict. */
  readonly hasSameValue?: boolean | undefined;
}

/**
 * Returns what one key shows. For example, if a later state has a key that was created at revision
 * 5, the state at revision 200 must have that key too, with the same create revision.
 */
export function compareKey(comparison: KeyComparison): HistoryEvidence {
  const { key, revision, after, hasSameValue } = comparison;
  if (isImpossible(comparison)) return contradiction(`they disagree about ${shownKey(key)}`);
  // A key that both lack proves nothing, because an unrelated history lacks it too.
  const isUnchanged = after !== undefined && after.modRevision <= revision;
  return isUnchanged && hasSameValue ? agreement(after.modRevision) : undefined;
}

function isImpossible({ revision, before, after, isLater, hasSameValue }: KeyComparison): boolean {
  if (after === undefined) return before !== undefined && !isLater;
  const isUnchanged = after.modRevision <= revision;
  const hasExisted = isUnchanged || (after.version > 0 && after.createRevision <= revision);
  // A key that was created later may have replaced any earlier one.
  if (!hasExisted) return false;
  if (before === undefined) return true;
  if (isUnchanged && (before.modRevision !== after.modRevision || hasSameValue === false))
    return true;
  if (before.version === 0 || after.version === 0) return false;
  if (before.createRevision !== after.createRevision) return true;
  return isUnchanged ? after.version !== before.version : after.version <= before.version;
}

/** Where one source ends and another goes on, and how far they are proven to be one history. */
export interface Join {
  readonly revision: number;
  readonly provenRevision: number;
}
