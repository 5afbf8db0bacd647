import type { Manifest } from '../manifest.js';
import type { Position, Segment } from './segment.js';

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
}

/** Returns the position of a full backup without segments. */
export function startOf({ revision }: Manifest): Position {
  return { revision, hash: undefined };
}

/** Returns the time at which a full backup ended. Its snapshot was taken no later than this. */
export function completeMillis({ startedAt, durationMillis }: Manifest): number {
  return Date.parse(startedAt) + durationMillis;
}

/**
 * Selects the fewest segments that extend a backup as far as possible.
 * @param segments all segments of the store
 */
export function chainOf(manifest: Manifest, segments: readonly Segment[]): Chain {
  const own = segments
    .filter(({ backup }) => backup === manifest.name)
    .sort((a, b) => a.firstRevision - b.firstRevision);
  const chosen: Segment[] = [];
  let end = startOf(manifest);
  let untilMillis = Date.parse(manifest.startedAt);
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
  return { manifest, segments: chosen, end, untilMillis, cutOff: own[next] };
}

function isFurther(a: Segment, b: Segment): boolean {
  const more = a.end.revision - b.end.revision;
  return more > 0 || (more === 0 && a.untilMillis > b.untilMillis);
}
