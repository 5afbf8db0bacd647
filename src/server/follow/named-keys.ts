import { type KeyText, keyBytes } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';

/** Number of keys that a message names. */
export const NAMED_KEYS = 10;

/** Counts changes, and keeps the first few of their keys for a message. */
export class NamedKeys {
  count = 0;
  readonly #keys = new Set<KeyText>();
  #hasMore = false;

  add(key: KeyText): void {
    this.count++;
    if (this.#keys.size < NAMED_KEYS) this.#keys.add(key);
    else this.#hasMore ||= !this.#keys.has(key);
  }

  get text(): string {
    const shown = [...this.#keys].map((key) => shownKey(keyBytes(key))).join(', ');
    return this.#hasMore ? `${shown} and more` : shown;
  }
}
