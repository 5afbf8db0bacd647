import { type KeyText, keyText } from '../../base/bytes.js';

/** The keys of the next puts, so that each is converted to text only once. */
export class UpcomingKeys {
  #keys: readonly Buffer[] = [];
  #texts: KeyText[] = [];
  #next = 0;

  /** Replaces the keys. Returns their texts. */
  expect(keys: readonly Buffer[]): readonly KeyText[] {
    this.#keys = keys;
    this.#texts = [];
    this.#next = 0;
    for (const key of keys) this.#texts.push(keyText(key));
    return this.#texts;
  }

  /** Like `keyText`, for any key. */
  textOf(key: Buffer): KeyText {
    const next = this.#next;
    if (next === this.#keys.length || this.#keys[next] !== key) return keyText(key);
    this.#next++;
    const text = this.#texts[next] as KeyText;
    // The keys are views of whole requests.
    if (this.#next === this.#keys.length) this.expect([]);
    return text;
  }
}
