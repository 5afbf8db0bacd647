import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { onCollection } from './collections.js';

/** Rates of garbage collections, per second. */
export interface CollectionRates {
  /** Collections are frequent from this rate on. */
  readonly high: number;
  /** They stay so until the rate falls below this one. */
  readonly low: number;
}

const YOUNG_RATES: CollectionRates = { high: 25, low: 4 };
const FULL_RATES: CollectionRates = { high: 2, low: 0.2 };
/** The rate is measured over at least this many ms. */
const WINDOW_MILLIS = 200;
/** What a small heap may grow by between frequent full collections, in bytes. */
const HEADROOM_BYTES = 64 * 1024 * 1024;
/** A heap of fewer bytes may always double between two full collections. */
const DOUBLING_BYTES = 32 * 1024 * 1024;

/** Tells whether garbage collections are frequent. */
export class CollectionRate {
  isHigh = false;
  readonly #rates: CollectionRates;
  #windowStart = 0;
  #collections = 0;

  constructor(rates: CollectionRates) {
    this.#rates = rates;
  }

  /** Counts a collection. Returns whether {@link isHigh} has changed. */
  note(atMillis: number): boolean {
    this.#collections++;
    const millis = atMillis - this.#windowStart;
    if (millis < WINDOW_MILLIS) return false;
    const rate = (1000 * this.#collections) / millis;
    this.#windowStart = atMillis;
    this.#collections = 0;
    const wasHigh = this.isHigh;
    this.isHigh = rate >= (wasHigh ? this.#rates.low : this.#rates.high);
    return this.isHigh !== wasHigh;
  }
}

/** Returns by how much the heap may grow until the next full collection. With 0, V8 chooses. */
export function growingPercent(usedBytes: number, areCollectionsFrequent: boolean): number {
  if (areCollectionsFrequent && usedBytes < HEADROOM_BYTES) {
    return Math.round((100 * HEADROOM_BYTES) / usedBytes);
  }
  return usedBytes < DOUBLING_BYTES ? 100 : 0;
}

/**
 * Sizes V8's heap by the rate of its collections. V8 sizes the heap by JavaScript objects,
 * but a server's garbage is mostly buffers, which lie outside of it.
 *
 * - Under any lasting load V8 would grow the young generation to 32 MB. Dead buffers then pile up
 *   between its rare collections, until they cause a full collection about every second.
 * - A small heap gets only 8 MB between two full collections, and young buffers count towards
 *   them. A few hundred writes a second would cause a full collection every second.
 */
export function sizeHeapByLoad(): void {
  const young = new CollectionRate(YOUNG_RATES);
  const sizeYoung = (): void =>
    setFlagsFromString(`--semi-space-growth-factor=${young.isHigh ? 2 : 1}`);
  sizeYoung();
  onCollection('young', (atMillis) => {
    if (young.note(atMillis)) sizeYoung();
  });
  const full = new CollectionRate(FULL_RATES);
  const sizeOld = (): void => {
    const percent = growingPercent(getHeapStatistics().used_heap_size, full.isHigh);
    setFlagsFromString(`--heap-growing-percent=${percent}`);
  };
  sizeOld();
  onCollection('full', (atMillis) => {
    full.note(atMillis);
    sizeOld();
  });
}
