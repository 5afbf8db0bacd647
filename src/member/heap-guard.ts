import { humanizeBytes } from '../base/go-format.js';
import type { Logger } from '../base/logger.js';
import type { OnFullCollection } from '../base/platform/process/collections.js';
import type { HeapUse } from '../base/platform/process/heap-use.js';
import type { BackgroundJob } from './background-job.js';

/** The heap is full at this share of its limit. Requests need the rest. */
const FULL_SHARE = 3 / 4;
/** So many collections in a row must leave it full, because one may meet a passing load. */
const FULL_COLLECTIONS = 2;
/** Generous sizes of a key and of a revision in the index, in bytes. */
const KEY_BYTES = 400;
const REVISION_BYTES = 40;

export interface HeapGuardOptions {
  readonly onFullCollection: OnFullCollection;
  readonly heapUse: () => HeapUse;
  /** The size of the key index, which includes deleted keys until they are compacted. */
  readonly indexSize: () => { readonly keys: number; readonly revisions: number };
  readonly logger: Logger;
  /** Raises the NOSPACE alarm unless it is active, and first calls `explain`. Never rejects. */
  readonly raiseAlarm: (explain: () => void) => Promise<void>;
}

/**
 * Stops the writes before the key index outgrows V8's heap, which would end the process. The quota
 * does not prevent that, because it counts bytes on disk, not keys.
 */
export class HeapGuard implements BackgroundJob {
  readonly #options: HeapGuardOptions;
  #unsubscribe: (() => void) | undefined;
  #fullCollections = 0;

  constructor(options: HeapGuardOptions) {
    this.#options = options;
  }

  start(): void {
    this.#unsubscribe ??= this.#options.onFullCollection(() => this.#check());
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }

  #check(): void {
    const { heapUse, indexSize, logger, raiseAlarm } = this.#options;
    const { used, limit } = heapUse();
    const { keys, revisions } = indexSize();
    // If clients fill the heap, the alarm would not help, and would stop the writes of all others.
    const isIndexLarge = keys * KEY_BYTES + revisions * REVISION_BYTES >= used / 2;
    const isFull = used >= FULL_SHARE * limit && isIndexLarge;
    this.#fullCollections = isFull ? this.#fullCollections + 1 : 0;
    if (this.#fullCollections < FULL_COLLECTIONS) return;
    void raiseAlarm(() => {
      logger.warn('the key index nearly fills the heap; raising alarm', {
        keys,
        revisions,
        'heap-size': humanizeBytes(used),
        'heap-limit': humanizeBytes(limit),
        hint: 'restart with a higher NODE_OPTIONS=--max-old-space-size=MIB, then disarm the alarm',
      });
    });
  }
}
