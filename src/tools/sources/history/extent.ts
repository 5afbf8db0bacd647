import type { Join } from '../../../base/history-match.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { TimeEvidence } from '../../../base/time-span.js';
import type { ChainReader } from '../../backup/reading/chain-reader.js';
import { hasLog } from '../abilities.js';
import type { Lineage } from '../lineage.js';
import type { KeySource, RevisionSpan, TimesRequest } from '../source.js';

/*
 * The building blocks of a joined history (`joined-history.ts`, and ../DESIGN.md with an example).
 *
 * A *place* is something that may have a part of a cluster's history: a store of backups, a
 * snapshot, a data directory. Opening it gives *extents*. An extent is a range of revisions for
 * which one source has every state and every change. For example, a full backup at revision 100
 * that was compacted at 80, with stored changes up to 200, gives two extents: 80 to 100, and 100 to
 * 200. Extents may overlap, and the functions here choose the best one for each revision.
 */

/**
 * The kinds of extents, the best first. A log comes last, because it may not show what a key was
 * before the log begins.
 */
const KINDS = ['cluster', 'stored changes', 'database', 'full backup', 'log'] as const;

/**
 * A source with the revisions for which it is complete: it has the keys of the revisions `first` to
 * `last`, and every change between them.
 */
export interface Extent {
  readonly kind: (typeof KINDS)[number];
  readonly source: KeySource;
  readonly first: number;
  readonly last: number;
  /**
   * Set after a failed read, and for a doubtful backup. The extent is then read only for revisions
   * that no other has.
   */
  readonly isLastResort?: true;
  /** Only for stored changes: the reader behind the source, which also knows their files. */
  readonly reader?: ChainReader;
}

export interface GrowingLineage extends Lineage {
  /** Set once a read has gone back to a timeline whose parent is not known. Says how to read on. */
  readonly unknownOrigin: string | undefined;
  /** Adds the ancestors that have the history from a revision on, and returns their extents. */
  reachBack(revision: number): Promise<readonly Extent[]>;
}

/** What one place has of one history. */
export interface ExtentGroup {
  /** Never empty when it is opened. */
  readonly extents: readonly Extent[];
  /** What is in the place but cannot be used, such as a backup with a damaged manifest. */
  readonly shortfalls: readonly Shortfall[];
  /** Only for a store of backups: the joins between its backups that their writers have not proven. */
  readonly joins?: readonly Join[];
  /** Only for a store of backups. */
  readonly lineage?: GrowingLineage;
  times(request: TimesRequest): AsyncIterable<TimeEvidence>;
  close(): Promise<void>;
}

/** Where a part of a history may be. */
export interface Place {
  readonly name: string;
  /**
   * A `named` place is one that the user has given with `--from`. It is opened at once, and it is
   * an error if it cannot be read or is of another history. The `backups` and the `member` (a data
   * directory) come from the context. They are opened when a read needs them, and are left out if
   * they cannot be used.
   */
  readonly role: 'named' | 'backups' | 'member';
  /**
   * Whether the place is left out if it cannot be reached, even though the user has
   * named it. This is set for a server or a bucket that is one of several named sources.
   */
  readonly mayBeAway?: boolean;
  /** Whether other backups with the same revisions stand in for a damaged one of a named place. */
  readonly triesOtherBackups?: boolean;
  /** @param clusterId the id of the cluster, if a source that is already open tells it */
  open(clusterId: bigint | undefined): Promise<ExtentGroup>;
}

/**
 * Consecutive revisions whose changes are all read from one extent. For a gap, `extent` is
 * undefined.
 */
export interface AssignedRange extends RevisionSpan {
  readonly extent: Extent | undefined;
  /** See `Gap.isSkipped`. */
  readonly isSkipped?: true;
}

/** Returns all that a single source has as one extent. */
export async function extentOf(source: KeySource): Promise<Extent> {
  const { compacted: first, current: last } = await source.revisions();
  return { kind: hasLog(source) ? 'log' : source.kind, source, first, last };
}

/**
 * Returns the extent of the best kind. Of two of one kind, the one that reaches further is better,
 * so that a long read opens few of them.
 */
function best(extents: readonly Extent[]): Extent | undefined {
  const order = (a: Extent, b: Extent): number =>
    Number(a.isLastResort ?? false) - Number(b.isLastResort ?? false) ||
    KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) ||
    b.last - a.last;
  return extents.length === 0 ? undefined : extents.reduce((a, b) => (order(a, b) <= 0 ? a : b));
}

/** Returns the extent from which the keys of a revision are read. */
export function extentAt(extents: readonly Extent[], revision: number): Extent | undefined {
  return best(extents.filter(({ first, last }) => first <= revision && revision <= last));
}

/** Returns the extents without their revisions after `revision`. */
export function extentsUpTo(extents: readonly Extent[], revision: number): Extent[] {
  return extents
    .filter(({ first }) => first <= revision)
    .map((extent) => ({ ...extent, last: Math.min(extent.last, revision) }));
}

/** Returns the last revision that any of the extents has; 0 if there are none. */
export function lastOf(extents: readonly Extent[]): number {
  return extents.reduce((most, { last }) => Math.max(most, last), 0);
}

/**
 * Assigns every revision between the oldest and the newest known state to the best extent that has
 * its change, or to a gap. An extent with only one state has no changes, but divides a gap: with
 * such a snapshot at revision 250, the gap 201 to 300 becomes 201 to 250 and 251 to 300.
 */
export function assignRanges(extents: readonly Extent[]): AssignedRange[] {
  const waiting = extents.toSorted((a, b) => b.first - a.first);
  const ends = [...new Set(extents.flatMap(({ first, last }) => [first, last]))];
  const ranges: AssignedRange[] = [];
  let covering: Extent[] = [];
  for (const [at, start] of ends.sort((a, b) => a - b).entries()) {
    const to = ends[at + 1];
    if (to === undefined) break;
    while (waiting.at(-1)?.first === start) covering.push(waiting.pop() as Extent);
    covering = covering.filter(({ last }) => last >= to);
    const extent = best(covering);
    const before = extent && ranges.at(-1)?.extent === extent ? ranges.pop() : undefined;
    ranges.push({ from: before?.from ?? start + 1, to, extent });
  }
  return ranges;
}

/** Returns the revisions that an unnoticed restore may have dropped. The best proof of a join counts. */
export function unprovenSpans(joins: readonly Join[]): RevisionSpan[] {
  const proofs = new Map<number, number>();
  for (const { revision, provenRevision } of joins)
    proofs.set(revision, Math.max(provenRevision, proofs.get(revision) ?? 0));
  return [...proofs].flatMap(([to, proven]) => (proven < to ? { from: proven + 1, to } : []));
}
