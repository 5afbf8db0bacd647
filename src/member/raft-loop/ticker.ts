import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { TickWatch } from './tick-watch.js';

/**
 * Drives Raft's clock. It rests while the member is the leader of a cluster of one: ticks then do
 * nothing but wake up the process.
 */
export class Ticker {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setPeriodic'>;
  readonly #millis: number;
  readonly #onTick: () => void;
  readonly #watch: TickWatch;
  #timer: Timer | undefined;
  #state: 'stopped' | 'ticking' | 'resting' = 'stopped';

  constructor(
    clock: Pick<Clock, 'monotonicMillis' | 'setPeriodic'>,
    millis: number,
    onTick: () => void,
  ) {
    this.#clock = clock;
    this.#millis = millis;
    this.#onTick = onTick;
    this.#watch = new TickWatch(millis, clock.monotonicMillis());
  }

  start(): void {
    this.#state = 'ticking';
    this.#timer = this.#clock.setPeriodic(this.#millis, () => {
      this.#watch.tick(this.#clock.monotonicMillis());
      this.#onTick();
    });
  }

  stop(): void {
    this.#state = 'stopped';
    this.#timer?.cancel();
  }

  /** Must be called whenever the role or the members may have changed. */
  update(leadsAlone: boolean): void {
    if (this.#state === 'resting' && !leadsAlone) {
      this.start();
    } else if (this.#state === 'ticking' && leadsAlone) {
      this.#state = 'resting';
      this.#timer?.cancel();
    }
  }

  /**
   * Whether no other leader can have been elected unnoticed since `sinceMillis`, as it can during a
   * pause of the process. Both times are monotonic ms.
   */
  wasSteady(sinceMillis: number, nowMillis: number): boolean {
    return this.#state === 'resting' || this.#watch.wasSteady(sinceMillis, nowMillis);
  }
}
