/** A time counts as known if its bounds are at most this far apart, in ms. */
export const EXACT_MILLIS = 1000;

/**
 * Says when some consecutive revisions were made. Times are in ms since 1970. Revisions are made in
 * order, so `notBefore` also holds for all later ones, and `notAfter` for all earlier ones.
 */
export interface TimeSpan {
  readonly first: number;
  readonly last: number;
  /** 0 if it is unknown. */
  readonly notBefore: number;
  /** Infinite if it is unknown. */
  readonly notAfter: number;
}

export function isVague({ notBefore, notAfter }: TimeSpan): boolean {
  return notAfter - notBefore > EXACT_MILLIS;
}

/** What one witness tells about the times of revisions. */
export interface TimeEvidence {
  /** For messages: `the member's record`. */
  readonly name: string;
  readonly spans: readonly TimeSpan[];
  /** The present time by the witness's clock, if the source is a running cluster. */
  readonly nowMillis?: number | undefined;
  /**
   * How far the witness's clock was ahead of this machine's when it showed `nowMillis`. A later
   * comparison would take a slow read for a wrong clock.
   */
  readonly clockOffsetMillis?: number | undefined;
  /** What a user should know about the clocks. One sentence each. */
  readonly notes?: readonly string[] | undefined;
}

/** When a revision was made, in ms since 1970. An undefined bound is unknown. */
export interface TimeBounds {
  readonly notBefore: number | undefined;
  readonly notAfter: number | undefined;
  /** Whether the time of another revision contradicts these bounds. */
  readonly isDoubtful?: boolean;
}
