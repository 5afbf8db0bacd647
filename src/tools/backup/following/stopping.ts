import type { Timer } from '../../../base/platform/time/clock.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { FollowerOptions } from './follower-options.js';

/** How long changes are received after the signal. The rest of the grace time is for storing them. */
const CATCH_UP_MILLIS = 15_000;

/**
 * How the backup follower stops. It owes the store all that the cluster had committed when the signal
 * came, but nothing later, so a busy cluster cannot keep it running. After the signal it asks for the
 * cluster's revision, and works on until it has received that revision.
 */
export class Stopping {
  /** Aborted by the signal to stop. */
  readonly requested: AbortSignal;
  readonly #ended = new AbortController();
  readonly #clock: FollowerOptions['clock'];
  #timer: Timer | undefined;
  /** The revision in the cluster's first answer to a question that was asked after the signal. */
  #owed: number | undefined;

  constructor({ signal, clock }: Pick<FollowerOptions, 'signal' | 'clock'>) {
    this.requested = signal;
    this.#clock = clock;
    if (signal.aborted) this.#begin();
    else signal.addEventListener('abort', this.#begin, { once: true });
  }

  /** Aborted when no more changes are to be received. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Whether the cluster has to be asked for its revision now. */
  get needsAnswer(): boolean {
    return this.requested.aborted && this.#owed === undefined;
  }

  owe(revision: number): void {
    this.#owed = revision;
  }

  /** Called when the changes of another history follow, in which revisions mean something else. */
  forgetOwed(): void {
    this.#owed = undefined;
  }

  /** Called with each revision that has arrived whole. */
  received(revision: number): void {
    if (this.#owed !== undefined && revision >= this.#owed) this.end();
  }

  end(): void {
    this.requested.removeEventListener('abort', this.#begin);
    this.#timer?.cancel();
    this.#ended.abort(this.requested.reason);
  }

  /** @param stored the last revision in the store; undefined if no backup could be extended */
  shortfalls(stored: number | undefined): Shortfall[] {
    const hint = 'Run "etcdkit backup run" or "backup follow" before you take the cluster down.';
    const owed = this.#owed;
    if (stored === undefined) {
      const text = 'the signal came before there was a backup to add the changes to';
      return [{ kind: 'not-written', text, hint }];
    }
    if (owed === undefined) {
      const text = `the store ends at revision ${stored}, and the cluster has not said after the signal whether it has later changes`;
      return [{ kind: 'unconfirmed', text }];
    }
    if (stored >= owed) return [];
    const text = `the store ends at revision ${stored}, but the cluster had reached revision ${owed} when the signal came`;
    return [{ kind: 'not-written', text, hint }];
  }

  readonly #begin = (): void => {
    this.#timer = this.#clock.setTimer(CATCH_UP_MILLIS, () => this.end());
  };
}
