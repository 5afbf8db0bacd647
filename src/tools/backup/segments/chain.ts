/**
 * Works out, from the names of the files in a store, how far the segments of a full backup reach. A
 * backup at revision 100 with the segments 101-150 and 151-160 is a chain that can restore every
 * revision up to 160. If a segment is missing, the chain ends before it.
 */

import type { Period } from '../../../base/period.js';
import type { Manifest } from '../manifest.js';
import type { Mark, Unwatched } from './marks.js';
import { isEmptySegment, type Position, type Segment } from './segment.js';

/** A full backup and the segments that extend it without a gap. */
export interface Chain {
  readonly manifest: Manifest;
  /** Sorted by revision. Segments can overlap if two processes wrote them. */
  readonly segments: readonly Segment[];
  readonly end: Position;
  /** The history is complete up to this time, in milliseconds since the Unix epoch. */
  readonly untilMillis: number;
  /** The first segment after a missing one, if there is a gap. */
  readonly cutOff: Segment | undefined;
  /**
   * All segments of the backup, including those whose revisions a larger segment also has, and
   * those after a gap.
   */
  readonly stored: readonly Segment[];
  /** The periods for which it is unknown which revision the cluster had at which time. */
  readonly untimed: readonly Period[];
  /** From this revision on, the cluster may have had other users than the backup. */
  readonly usersChangedAt: number;
  /** From this revision on, the cluster may have had other members than the backup. */
  readonly membersChangedAt: number;
  /** The longest `--keep-within` with which `backup follow` has extended this backup, or 0. */
  readonly windowMillis: number;
  /**
   * This chain without the files that are known to be damaged or are in a cloud's archive tier.
   * Undefined if the full backup itself is damaged or archived. A restore still tries such files
   * last, because they may have been repaired.
   */
  readonly restorable?: Chain;
  /** The number of its timeline, if the store has several. The inventory sets it. */
  timeline?: number;
}

/** Returns the position of a full backup without segments. */
function startOf({ revision }: Manifest): Position {
  return { revision, hash: undefined };
}

/** Returns the time at which a full backup ended. Its snapshot was taken no later than this. */
export function completeMillis({ startedAt, durationMillis }: Manifest): number {
  return Date.parse(startedAt) + durationMillis;
}

/** Returns the time of the last state of a chain. */
export function lastMillis({ manifest, untilMillis }: Chain): number {
  return Math.max(untilMillis, completeMillis(manifest));
}

/** Returns the first revision that a chain can restore. Earlier ones were compacted. */
export function firstRevisionOf({ manifest }: Chain): number {
  return Math.max(1, manifest.compactRevision);
}

/** Returns the flags that choose a revision of a chain, for advice. */
export function revisionFlags(
  { timeline }: { readonly timeline?: number | undefined },
  revision: number,
): string {
  return `--rev=${revision}${timeline === undefined ? '' : ` --timeline=${timeline}`}`;
}

/** Returns the chain with the highest revision, or the last of them if several reach it. */
export function furthestOf(chains: readonly Chain[]): Chain | undefined {
  return chains.toSorted((a, b) => a.end.revision - b.end.revision).at(-1);
}

/**
 * Selects the fewest segments that extend a backup as far as possible.
 * @param segments may include those of other backups
 * @param unreadable names of files that cannot be read now
 */
export function chainOf(
  manifest: Manifest,
  segments: readonly Segment[],
  marks: readonly Mark[] = [],
  unreadable?: ReadonlySet<string>,
): Chain {
  const { problem, damaged_file } = manifest.verification;
  const stored = segments.filter(({ backup }) => backup === manifest.name);
  const readable = stored.filter(
    (each) => isEmptySegment(each) || (each.file !== damaged_file && !unreadable?.has(each.file)),
  );
  const marked = marks.flatMap((mark) => (mark.kind === 'untimed' ? [mark] : []));
  const changedAt = (kind: Unwatched): number =>
    Math.min(...marks.flatMap((mark) => (mark.kind === kind ? [mark.revision] : [])));
  const changes = { usersChangedAt: changedAt('users'), membersChangedAt: changedAt('members') };
  const windowMillis = Math.max(0, ...marks.map((at) => (at.kind === 'window' ? at.millis : 0)));
  const of = (some: readonly Segment[]): Omit<Chain, 'restorable'> & { restorable?: Chain } => {
    const run = longestRun(startOf(manifest), Date.parse(manifest.startedAt), some);
    const untimed = [...marked, ...repeatedTimes(run.segments)];
    return { manifest, ...run, stored, untimed, ...changes, windowMillis };
  };
  const whole = of(stored);
  if (problem !== undefined || unreadable?.has(manifest.file.name)) return whole;
  const sound = readable.length === stored.length ? whole : of(readable);
  sound.restorable = sound;
  whole.restorable = sound;
  return whole;
}

/** Returns the periods that occur twice, because a clock was set back or two clocks differ. */
function repeatedTimes(segments: readonly Segment[]): Period[] {
  return segments.flatMap(({ untilMillis: fromMillis }, at) => {
    const untilMillis = segments[at - 1]?.untilMillis ?? fromMillis;
    return fromMillis < untilMillis ? [{ fromMillis, untilMillis }] : [];
  });
}

/** Selects the fewest segments that lead from a position as far as possible. */
export function longestRun(
  start: Position,
  startMillis: number,
  segments: readonly Segment[],
): Pick<Chain, 'segments' | 'end' | 'untilMillis' | 'cutOff'> {
  const own = segments.toSorted((a, b) => a.firstRevision - b.firstRevision);
  const chosen: Segment[] = [];
  let [end, untilMillis] = [start, startMillis];
  let next = 0;
  for (;;) {
    let best: Segment | undefined;
    for (; next < own.length; next++) {
      const segment = own[next] as Segment;
      if (segment.firstRevision > end.revision + 1) break;
      if (best === undefined || isFurther(segment, best)) best = segment;
    }
    const isNews =
      best !== undefined &&
      (best.end.revision > end.revision ||
        (best.end.revision === end.revision && best.untilMillis > untilMillis));
    if (best === undefined || !isNews) break;
    chosen.push(best);
    if (best.end.revision > end.revision) end = best.end;
    untilMillis = best.untilMillis;
  }
  return { segments: chosen, end, untilMillis, cutOff: own[next] };
}

function isFurther(a: Segment, b: Segment): boolean {
  const more = a.end.revision - b.end.revision;
  return more > 0 || (more === 0 && a.untilMillis > b.untilMillis);
}
