import type { Clock, Timer } from '../../src/base/platform/time/clock.js';
import type { Owner, Scheduler } from './scheduler.js';

/** The wall-clock time at which each simulation starts: 2024-01-01T00:00:00Z. */
const WALL_START = Date.UTC(2024, 0, 1);

/**
 * One process of a member, from start to end, and its clock. When the process ends, its scheduled
 * events are dropped. The clock may run fast or slow, and the wall clock may be wrong.
 */
export class SimulatedProcess implements Owner, Clock {
  readonly name: string;
  readonly #scheduler: Scheduler;
  readonly #rate: number;
  readonly #turnMillis: number;
  #wallSkew: number;
  readonly #onDeath: (() => void)[] = [];
  #isDead = false;
  #pausedUntil = 0;

  /**
   * @param rate how many milliseconds this clock advances per virtual millisecond
   * @param wallSkew how far the wall clock is ahead, in ms
   * @param turnMillis duration of one turn of the event loop
   */
  constructor(
    name: string,
    scheduler: Scheduler,
    rate: number,
    wallSkew: number,
    turnMillis: number,
  ) {
    this.name = name;
    this.#scheduler = scheduler;
    this.#rate = rate;
    this.#turnMillis = turnMillis;
    this.#wallSkew = wallSkew;
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  get pausedUntil(): number {
    return this.#pausedUntil;
  }

  /** Ends the process between two events. */
  kill(): void {
    this.#isDead = true;
    for (const callback of this.#onDeath.splice(0)) callback();
  }

  /** Registers a callback for the end of the process, for example to break its connections. */
  onDeath(callback: () => void): void {
    this.#onDeath.push(callback);
  }

  /** Pauses the process, like SIGSTOP or a long garbage collection. */
  pause(millis: number): void {
    this.#pausedUntil = Math.max(this.#pausedUntil, this.#scheduler.now + millis);
  }

  resume(): void {
    this.#pausedUntil = 0;
  }

  /** Moves the wall clock forwards, or backwards if `millis` is negative. */
  setWall(millis: number): void {
    this.#wallSkew += millis;
  }

  wallMillis(): number {
    return WALL_START + Math.floor(this.monotonicMillis()) + this.#wallSkew;
  }

  monotonicMillis(): number {
    return this.#scheduler.now * this.#rate;
  }

  setTimer(delayMillis: number, callback: () => void): Timer {
    return this.#scheduler.schedule(delayMillis / this.#rate, this, callback);
  }

  defer(callback: () => void): void {
    this.#scheduler.schedule(this.#turnMillis, this, callback);
  }

  setPeriodic(intervalMillis: number, callback: () => void): Timer {
    let timer: Timer;
    const fire = (): void => {
      timer = this.setTimer(intervalMillis, fire);
      callback();
    };
    timer = this.setTimer(intervalMillis, fire);
    return { cancel: () => timer.cancel() };
  }

  sleep(delayMillis: number): Promise<void> {
    return new Promise((resolve) => {
      this.setTimer(delayMillis, resolve);
    });
  }
}
