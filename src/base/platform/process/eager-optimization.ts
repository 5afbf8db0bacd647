import type { Clock } from '../time/clock.js';
import { setV8Flags } from './v8-flags.js';

/** A load is steady if it makes at least this many short log writes a second. */
const STEADY_RATE = 100;
/** It must first get ahead of that rate by this many writes, so that a burst does not count. */
export const BEGIN_WRITES = 200;

/**
 * V8 counts a tick whenever a function has run its budget of bytecode, and optimizes the function
 * after some ticks. A new budget would take effect only at the next tick, so the budget is always an
 * eighth of V8's, and the usual settings make up for that with eight times the ticks.
 */
const COMMON = '--interrupt-budget=8448 --max-bytecode-size-for-early-opt=0';
const SETTINGS = [
  { flag: 'ticks-before-optimization', eager: 3, usual: 24 },
  { flag: 'bytecode-size-allowance-per-tick', eager: 1100, usual: 19 },
  // The small budget leaves the compiler less to do: small functions are inlined anyway. With the
  // large one, floods are about 6 % faster than with V8's 920.
  { flag: 'max-inlined-bytecode-size-cumulative', eager: 400, usual: 2000 },
] as const;

function setEager(isEager: boolean): void {
  const flags = SETTINGS.map(({ flag, eager, usual }) => `--${flag}=${isEager ? eager : usual}`);
  setV8Flags([20], COMMON, ...flags, `--${isEager ? 'no-' : ''}turbo-loop-peeling`);
}

/**
 * Lets V8 optimize sooner while requests arrive steadily, one or a few at a time. Each then runs
 * several hundred functions once, and V8 would wait for about 3,000 requests before it compiles any
 * of them. Other work keeps V8's thresholds: for a start, compiling costs more than it saves, and a
 * flood gets slightly faster code from them.
 */
export class EagerOptimization {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly #set: (isEager: boolean) => void;
  #isEager = false;
  /** The short writes that are beyond the steady rate, or those of this second while eager. */
  #writes = 0;
  #lastMillis = 0;

  constructor(
    clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>,
    set: (isEager: boolean) => void = setEager,
  ) {
    this.#clock = clock;
    this.#set = set;
    set(false);
  }

  noteShortWrite(): void {
    this.#writes++;
    if (this.#isEager) return;
    const now = this.#clock.monotonicMillis();
    this.#writes = Math.max(0, this.#writes - (STEADY_RATE * (now - this.#lastMillis)) / 1000);
    this.#lastMillis = now;
    if (this.#writes >= BEGIN_WRITES) this.#enter(true);
  }

  #enter(isEager: boolean): void {
    if (isEager !== this.#isEager) this.#set(isEager);
    this.#isEager = isEager;
    this.#writes = 0;
    if (isEager) this.#clock.setTimer(1000, () => this.#enter(this.#writes >= STEADY_RATE));
  }
}
