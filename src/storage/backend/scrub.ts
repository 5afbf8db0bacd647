import { keyBytes } from '../../base/bytes.js';
import { BUCKETS, type Bucket } from './backend.js';
import type { LmdbEnvironment } from './lmdb-environment.js';
import type { PartDigest } from './lmdb-feeder.js';
import { ReadBuffers } from './lmdb-trees.js';
import { Digest } from './row-checksum.js';

/** Time between two steps, in ms. */
export const SCRUB_STEP_MILLIS = 4000;
/** Bytes that one step reads, which takes about two milliseconds if they are in memory. */
const STEP_BYTES = 640 * 1024;
/** A row counts as at least this many bytes, because short rows cost more per byte. */
const LEAST_ROW_BYTES = 256;
/** The time before the first pass, and the least between the beginnings of two, in ms. */
export const SCRUB_REST_MILLIS = 10_000;

/**
 * Verifies all rows of a file again and again, a few in each step.
 *
 * A snapshot that is held for a whole pass would keep LMDB from reusing pages. So each step reads
 * the newest commit, and writes keep the digest of the rows that were read up to date. At the end
 * of a bucket, that digest must be the bucket's.
 */
export class Scrub {
  readonly #onPass: () => void;
  #environment: LmdbEnvironment | undefined;
  #part = beginning(BUCKETS[0]);
  #steps = 0;
  /** An idle member rarely collects garbage, so new buffers for each step would pile up. */
  readonly #buffers = new ReadBuffers();

  /** @param onPass called when a pass has found no damage */
  constructor(onPass: () => void) {
    this.#onPass = onPass;
  }

  /**
   * No commit may be in progress. Returns the time until the next step, in ms.
   *
   * @throws BackendDamageError
   */
  step(environment: LmdbEnvironment): number {
    if (environment !== this.#environment) this.#part = beginning(BUCKETS[0]);
    this.#environment = environment;
    this.#steps++;
    const pages = environment.readPages(this.#buffers);
    let budget = STEP_BYTES;
    const spend = (rowBytes: number): boolean => {
      budget -= Math.max(LEAST_ROW_BYTES, rowBytes);
      return budget <= 0;
    };
    for (;;) {
      const part = this.#part;
      environment.keepUpToDate(part);
      const below = pages.verifySome(part.bucket, keyBytes(part.below), part.digest, spend);
      if (below !== undefined) {
        part.below = below;
        return SCRUB_STEP_MILLIS;
      }
      pages.requireAll(part.bucket, part.digest);
      const next = BUCKETS[BUCKETS.indexOf(part.bucket) + 1];
      this.#part = beginning(next ?? BUCKETS[0]);
      if (next === undefined) break;
    }
    environment.keepUpToDate(undefined);
    const passMillis = (this.#steps - 1) * SCRUB_STEP_MILLIS;
    this.#steps = 0;
    this.#onPass();
    return Math.max(SCRUB_STEP_MILLIS, SCRUB_REST_MILLIS - passMillis);
  }
}

/** Verifies all buckets but `key`, which a member reads as a whole to build its index. */
export function verifySmallBuckets({ current }: LmdbEnvironment): void {
  for (const bucket of BUCKETS) {
    if (bucket !== 'key') for (const _ of current.visit(bucket, () => {}, false));
  }
}

function beginning(bucket: Bucket): PartDigest {
  return { bucket, digest: new Digest(), below: '' };
}
