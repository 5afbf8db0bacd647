import type { Clock } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { DatabaseState } from '../../tools/sources/abilities.js';
import type { Kept } from './page/api.js';

/** A larger source is measured again only if the user asks for it. */
const MAX_FOLLOWED_BYTES = 20_000_000;
/** Pauses keep the measurements that nobody has asked for to this rate: 300 MB in ten minutes. */
const FOLLOWED_BYTES_PER_MILLI = 500;
const MIN_PAUSE_MILLIS = 1000;
/** How many of the users' wishes are remembered as fulfilled. */
const MAX_WISHES = 1000;

export interface MeasurementRequest<Result> {
  readonly state: DatabaseState;
  /**
   * Names a user's wish for new figures, such as one load of the page. Its first request gets them
   * whatever they cost. A request without a name is a wish of its own.
   */
  readonly wish: string | undefined;
  /** When the request arrived, on the monotonic clock. A measurement that ended later serves it. */
  readonly arrivedAt: number;
  measure(): Promise<Result>;
}

export interface Measured<Result> extends Kept {
  readonly outcome: PromiseSettledResult<Result>;
}

/**
 * Keeps the result of a measurement, and decides when it is repeated: only after a change of the
 * source or a failure, and then by itself only if the source is small. Each failure in a row
 * doubles the pause. The caller makes one request at a time.
 */
export class Measurement<Result extends { readonly bytes: number }> {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #wishes = new Set<string>();
  #last:
    | {
        readonly outcome: PromiseSettledResult<Result>;
        readonly stamp: string;
        readonly startedAt: number;
        readonly endedAt: number;
      }
    | undefined;
  /** What the last measurement that succeeded has read. */
  #bytes = 0;
  #failures = 0;

  constructor(clock: Pick<Clock, 'monotonicMillis'> = nodeClock) {
    this.#clock = clock;
  }

  async get(request: MeasurementRequest<Result>): Promise<Measured<Result>> {
    const { stamp } = request.state;
    const isDue = this.#isDue(request);
    if (this.#last === undefined || isDue) {
      const startedAt = this.#clock.monotonicMillis();
      const [outcome] = await Promise.allSettled([request.measure()]);
      if (outcome.status === 'fulfilled') this.#bytes = outcome.value.bytes;
      this.#failures = outcome.status === 'fulfilled' ? 0 : this.#failures + 1;
      this.#last = { outcome, stamp, startedAt, endedAt: this.#clock.monotonicMillis() };
    }
    const last = this.#last;
    const ageMillis = Math.max(0, Math.round(request.arrivedAt - last.startedAt));
    return { outcome: last.outcome, ageMillis, isOutdated: last.stamp !== stamp };
  }

  #isDue({ state, wish, arrivedAt }: MeasurementRequest<Result>): boolean {
    const isWished = this.#isNew(wish);
    const last = this.#last;
    if (last === undefined) return true;
    if (last.stamp === state.stamp && last.outcome.status === 'fulfilled') return false;
    if (isWished) return last.endedAt <= arrivedAt;
    const bytes = state.bytes ?? this.#bytes;
    const pause =
      Math.max(MIN_PAUSE_MILLIS, bytes / FOLLOWED_BYTES_PER_MILLI) * 2 ** this.#failures;
    return bytes <= MAX_FOLLOWED_BYTES && this.#clock.monotonicMillis() >= last.endedAt + pause;
  }

  #isNew(wish: string | undefined): boolean {
    if (wish === undefined) return true;
    // The least recently used one is forgotten, so never that of a page that is open.
    const isKnown = this.#wishes.delete(wish);
    this.#wishes.add(wish);
    const [oldest = wish] = this.#wishes;
    if (this.#wishes.size > MAX_WISHES) this.#wishes.delete(oldest);
    return !isKnown;
  }
}
