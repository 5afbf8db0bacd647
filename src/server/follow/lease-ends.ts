import type { Source } from './source.js';

/** The clocks of two machines may run apart by this fraction. */
const CLOCK_DRIFT = 0.1;

/** A lease at the source. */
export interface LeaseEnd {
  readonly id: bigint;
  /** The lease lasts at least until this monotonic time, in ms. */
  readonly earliestMillis: number;
  /** Whether somebody has renewed it since it was last looked at. */
  readonly wasRenewed: boolean;
}

interface Seen {
  /** Without a renewal, the lease ends before this monotonic time, in ms. */
  readonly latestMillis: number;
  readonly seenMillis: number;
  readonly term: bigint;
}

/**
 * Notices renewals at the source. They leave no event, but the end of the lease moves. The source
 * tells the remaining time in whole seconds, rounded down.
 */
export class LeaseEnds {
  readonly #source: Source;
  readonly #seen = new Map<bigint, Seen>();

  constructor(source: Source) {
    this.#source = source;
  }

  /** Returns those of the leases that exist at the source. */
  async look(ids: readonly bigint[]): Promise<LeaseEnd[]> {
    const ends: LeaseEnd[] = [];
    for await (const time of this.#source.leaseTimes(ids)) {
      const { ID: id, TTL, grantedTTL, header, askedMillis, answeredMillis } = time;
      const term = BigInt(header?.raftTerm ?? 0);
      const seen = this.#seen.get(id);
      this.#seen.delete(id);
      if (grantedTTL <= 0) continue;
      const earliestMillis = askedMillis + 1000 * Math.min(TTL, grantedTTL);
      // A new leader gives every lease its full TTL and more.
      const isComparable = seen?.term === term && TTL <= grantedTTL && TTL >= 0;
      const expected = isComparable
        ? seen.latestMillis + CLOCK_DRIFT * (answeredMillis - seen.seenMillis)
        : Number.POSITIVE_INFINITY;
      const wasRenewed = TTL > 0 && earliestMillis > expected;
      const latest = answeredMillis + 1000 * (Math.max(TTL, 0) + 1);
      const latestMillis = wasRenewed ? latest : Math.min(latest, expected);
      this.#seen.set(id, { latestMillis, seenMillis: answeredMillis, term });
      ends.push({ id, earliestMillis, wasRenewed });
    }
    return ends;
  }
}
