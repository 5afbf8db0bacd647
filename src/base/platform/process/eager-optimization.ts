import { setFlagsFromString } from 'node:v8';
import type { Clock } from '../time/clock.js';

/** A load is steady if it makes this many short log writes within {@link BEGIN_MILLIS}. */
export const STEADY_WRITES = 100;
export const BEGIN_MILLIS = 400;
/** It has ended if they take longer than this. */
export const END_MILLIS = 1000;

/** Settings of V8 11.3 (Node.js 20). Later versions have other flags, and a compiler in between. */
const SETTINGS = [
  { flag: 'interrupt-budget', eager: 8000, usual: 67_584 },
  { flag: 'bytecode-size-allowance-per-tick', eager: 1100, usual: 150 },
  // These leave the compiler less to do: small functions are inlined anyway.
  { flag: 'max-bytecode-size-for-early-opt', eager: 0, usual: 81 },
  { flag: 'max-inlined-bytecode-size-cumulative', eager: 400, usual: 920 },
] as const;

function setEager(isEager: boolean): void {
  if (!process.versions.v8.startsWith('11.3.')) return;
  const flags = SETTINGS.map(({ flag, eager, usual }) => `--${flag}=${isEager ? eager : usual}`);
  setFlagsFromString(`${flags.join(' ')} --${isEager ? 'no-' : ''}turbo-loop-peeling`);
}

/**
 * Lets V8 optimize sooner while requests arrive steadily, one or a few at a time. Each then runs
 * several hundred functions once, and V8 would wait for about 3,000 requests before it compiles any
 * of them. Other work keeps V8's settings: for a start, compiling costs more than it saves, and a
 * flood gets slightly faster code from them.
 */
export class EagerOptimization {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly #set: (isEager: boolean) => void;
  #isEager = false;
  #writes = 0;
  #since = 0;

  constructor(
    clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>,
    set: (isEager: boolean) => void = setEager,
  ) {
    this.#clock = clock;
    this.#set = set;
  }

  noteShortWrite(): void {
    if (this.#writes++ === 0) this.#since = this.#clock.monotonicMillis();
    if (this.#isEager || this.#writes < STEADY_WRITES) return;
    this.#enter(this.#clock.monotonicMillis() - this.#since <= BEGIN_MILLIS);
  }

  #enter(isEager: boolean): void {
    if (isEager !== this.#isEager) this.#set(isEager);
    this.#isEager = isEager;
    this.#writes = 0;
    if (isEager) this.#clock.setTimer(END_MILLIS, () => this.#enter(this.#writes >= STEADY_WRITES));
  }
}
