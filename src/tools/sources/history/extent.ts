import type { TimeEvidence } from '../../../base/time-span.js';
import { hasLog } from '../abilities.js';
import type { Shortfall } from '../completeness.js';
import type { CountedChanges, KeySource, RevisionSpan, TimesRequest } from '../source.js';

/** The kinds of extents, the best first. A log comes last, because it may leave doubts. */
const KINDS = ['cluster', 'stored changes', 'database', 'full backup', 'log'] as const;

/** Has the keys of the revisions `first` to `last`, and every change between them. */
export interface Extent {
  readonly kind: (typeof KINDS)[number];
  readonly source: KeySource;
  readonly first: number;
  readonly last: number;
  /** Tells the source that its files after a revision cannot be read. */
  readonly cutAt?: (revision: number) => void;
  /** Returns what the indexes of its files count, for those that lie within some revisions. */
  readonly counts?: (span: RevisionSpan) => Promise<CountedChanges[]>;
  /** Returns the size of the stored changes of some revisions. */
  readonly storedBytes?: (span: RevisionSpan) => number;
}

/** What one place has of one history. */
export interface ExtentGroup {
  /** Never empty when it is opened. */
  readonly extents: readonly Extent[];
  /** Says what the place has, but cannot offer. */
  readonly shortfalls: readonly Shortfall[];
  times(request: TimesRequest): AsyncIterable<TimeEvidence>;
  close(): Promise<void>;
}

/** Where a part of a history may be. */
export interface Place {
  readonly name: string;
  /**
   * A `named` place is opened at once, and must fit the others. The other two are opened when they
   * are needed, and are left out with a warning if they cannot be used.
   */
  readonly role: 'named' | 'backups' | 'member';
  /** Whether a named place, too, is left out if it does not answer. */
  readonly mayBeAway?: boolean;
  /** @param clusterId of the places before it, if they tell it */
  open(clusterId: bigint | undefined): Promise<ExtentGroup>;
}

/** Changes that are read from one extent. A gap has none. */
export interface AssignedRange extends RevisionSpan {
  readonly extent: Extent | undefined;
}

export async function extentOf(source: KeySource): Promise<Extent> {
  const { compacted: first, current: last } = await source.revisions();
  return { kind: hasLog(source) ? 'log' : source.kind, source, first, last };
}

/** Of two equal extents the one that reaches further is better, so that few are opened. */
function best(extents: readonly Extent[]): Extent | undefined {
  const order = (a: Extent, b: Extent): number =>
    KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || b.last - a.last;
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

export function lastOf(extents: readonly Extent[]): number {
  return extents.reduce((most, { last }) => Math.max(most, last), 0);
}

/** Divides all revisions between the oldest and the newest state. A known state divides a gap. */
export function assignRanges(extents: readonly Extent[]): AssignedRange[] {
  const waiting = extents.toSorted((a, b) => b.first - a.first);
  const ends = [...new Set(extents.flatMap(({ first, last }) => [first, last]))];
  const ranges: AssignedRange[] = [];
  let open: Extent[] = [];
  for (const [at, start] of ends.sort((a, b) => a - b).entries()) {
    const to = ends[at + 1];
    if (to === undefined) break;
    while (waiting.at(-1)?.first === start) open.push(waiting.pop() as Extent);
    open = open.filter(({ last }) => last >= to);
    const extent = best(open);
    const before = extent && ranges.at(-1)?.extent === extent ? ranges.pop() : undefined;
    ranges.push({ from: before?.from ?? start + 1, to, extent });
  }
  return ranges;
}
