import type { TimeEvidence } from '../../../base/time-span.js';
import { hasLog } from '../abilities.js';
import type { Shortfall } from '../completeness.js';
import type { CountedChanges, KeySource, RevisionSpan, TimesRequest } from '../source.js';

/** The kinds of pieces, the best first. A log comes last, because it may leave doubts. */
const KINDS = ['cluster', 'stored changes', 'database', 'full backup', 'log'] as const;

/** Has the keys of the revisions `first` to `last`, and every change between them. */
export interface Piece {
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
export interface PieceGroup {
  /** Never empty when it is opened. */
  readonly pieces: readonly Piece[];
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
  open(clusterId: bigint | undefined): Promise<PieceGroup>;
}

/** Changes that are read from one piece. A gap has none. */
export interface Stretch extends RevisionSpan {
  readonly piece: Piece | undefined;
}

export async function pieceOf(source: KeySource): Promise<Piece> {
  const { compacted: first, current: last } = await source.revisions();
  return { kind: hasLog(source) ? 'log' : source.kind, source, first, last };
}

/** Of two equal pieces the one that reaches further is better, so that few are opened. */
function best(pieces: readonly Piece[]): Piece | undefined {
  const order = (a: Piece, b: Piece): number =>
    KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || b.last - a.last;
  return pieces.length === 0 ? undefined : pieces.reduce((a, b) => (order(a, b) <= 0 ? a : b));
}

/** Returns the piece from which the keys of a revision are read. */
export function pieceAt(pieces: readonly Piece[], revision: number): Piece | undefined {
  return best(pieces.filter(({ first, last }) => first <= revision && revision <= last));
}

export function lastOf(pieces: readonly Piece[]): number {
  return pieces.reduce((most, { last }) => Math.max(most, last), 0);
}

/** Divides all revisions between the oldest and the newest state. A known state divides a gap. */
export function stretchesOf(pieces: readonly Piece[]): Stretch[] {
  const waiting = pieces.toSorted((a, b) => b.first - a.first);
  const ends = [...new Set(pieces.flatMap(({ first, last }) => [first, last]))];
  const stretches: Stretch[] = [];
  let open: Piece[] = [];
  for (const [at, start] of ends.sort((a, b) => a - b).entries()) {
    const to = ends[at + 1];
    if (to === undefined) break;
    while (waiting.at(-1)?.first === start) open.push(waiting.pop() as Piece);
    open = open.filter(({ last }) => last >= to);
    const piece = best(open);
    const before = piece && stretches.at(-1)?.piece === piece ? stretches.pop() : undefined;
    stretches.push({ from: before?.from ?? start + 1, to, piece });
  }
  return stretches;
}
