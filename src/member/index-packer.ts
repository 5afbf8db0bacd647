import type { OnFullCollection } from '../base/platform/process/collections.js';
import type { Clock } from '../base/platform/time/clock.js';
import type { Steps } from '../base/steps.js';
import type { BackgroundJob } from './background-job.js';

export interface IndexPackerOptions {
  readonly clock: Pick<Clock, 'defer'>;
  readonly onFullCollection: OnFullCollection;
  readonly store: { packIdleKeys(): Steps<void> };
}

/**
 * Packs the rarely used parts of the key index into a compact form after each full garbage
 * collection.
 *
 * A full collection visits every object of the index, and V8 starts such a collection for every 64
 * MiB of long-lived buffers. Without packing, the time to put a large value would therefore grow
 * with the number of keys. Collections trigger the packing passes because packing saves the most
 * time when collections are frequent.
 */
export class IndexPacker implements BackgroundJob {
  readonly #options: IndexPackerOptions;
  #unsubscribe: (() => void) | undefined;
  /** The running pass. Collections during a pass do not start another pass. */
  #pass: Steps<void> | undefined;

  constructor(options: IndexPackerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#unsubscribe ??= this.#options.onFullCollection(() => {
      if (this.#pass !== undefined) return;
      this.#pass = this.#options.store.packIdleKeys();
      this.#step();
    });
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#pass = undefined;
  }

  #step(): void {
    if (this.#pass?.next().done === false) this.#options.clock.defer(() => this.#step());
    else this.#pass = undefined;
  }
}
