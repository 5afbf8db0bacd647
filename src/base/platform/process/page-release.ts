import { readFileSync, statSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import type { CCalls } from '../c-library.js';
import { mappingsOf } from './file-mappings.js';

const MADV_DONTNEED = 4;
/** Bytes of the file that one step releases. This also bounds the page faults that it causes. */
export const RELEASE_STEP_BYTES: number = 64 * 2 ** 20;
/** A pass begins when the process has mapped this many pages since the last one began. */
const PASS_FROM_PAGES = 1024;

/**
 * Takes the pages of a mapped file out of the process, a part in each step. They stay in the
 * system's cache, and a read maps them again.
 */
export class PageRelease {
  readonly #advise: (start: bigint, length: bigint, advice: number) => number;
  readonly #errno: () => number;
  readonly #onFailure: (error: unknown) => void;
  #hasFailed = false;
  /** Where the next step begins in the file; 0 between two passes. */
  #offset = 0;
  #lastPages = 0;
  #newPages = 0;

  /** @param onFailure called for the first error. Later steps try again. */
  constructor({ library, errno }: CCalls, onFailure: (error: unknown) => void) {
    this.#advise = library.func('int madvise(uint64_t address, size_t length, int advice)');
    this.#errno = errno;
    this.#onFailure = onFailure;
  }

  /**
   * No other thread may unmap the file meanwhile: other memory could take its addresses, and would
   * be erased.
   */
  step(path: string): void {
    try {
      const pages = mappedPages();
      this.#newPages += Math.max(0, pages - this.#lastPages);
      this.#lastPages = pages;
      const isFirst = this.#offset === 0;
      if (isFirst && this.#newPages < PASS_FROM_PAGES) return;
      this.#release(path);
      if (isFirst) this.#newPages = 0;
      this.#lastPages = mappedPages();
    } catch (error) {
      if (!this.#hasFailed) this.#onFailure(error);
      this.#hasFailed = true;
    }
  }

  #release(path: string): void {
    const next = this.#offset + RELEASE_STEP_BYTES;
    const from = BigInt(this.#offset);
    for (const { start, length } of mappingsOf(path)) {
      const end = length < next ? length : BigInt(next);
      if (from < end && this.#advise(start + from, end - from, MADV_DONTNEED) !== 0) {
        throw new Error(`madvise: ${getSystemErrorName(-this.#errno())}`);
      }
    }
    this.#offset = next < statSync(path).size ? next : 0;
  }
}

/** Returns the number of resident pages of this process that belong to files. */
function mappedPages(): number {
  return Number(readFileSync('/proc/self/statm', 'latin1').split(' ')[2]);
}
