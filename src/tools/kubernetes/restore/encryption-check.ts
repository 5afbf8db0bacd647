import { encryptionOf, keyText } from '../encrypted-value.js';
import type { Registry } from './registry.js';
import type { StoredObject } from './stored-object.js';

/**
 * Judges values that were not decrypted by the keys of their neighbours in the cluster. One value
 * that the API server cannot decrypt makes it fail every list of that resource.
 */
export class EncryptionCheck {
  readonly #now: Registry;
  /** By directory and key. */
  readonly #isUnused = new Map<string, boolean>();

  constructor(now: Registry) {
    this.#now = now;
  }

  /** Returns why the API server may lack the key for an object. */
  async doubt({ hiddenBy, directory }: StoredObject): Promise<string | undefined> {
    if (hiddenBy === undefined) return undefined;
    const key = keyText(hiddenBy);
    const id = `${directory} ${key}`;
    const isUnused = this.#isUnused.get(id) ?? (await this.#hasOnlyOthers(directory, key));
    this.#isUnused.set(id, isUnused);
    return isUnused ? `it needs ${key}, which no such object in the cluster uses` : undefined;
  }

  async #hasOnlyOthers(directory: string, key: string): Promise<boolean> {
    let hasOthers = false;
    for await (const { keyValue } of this.#now.list(directory)) {
      const encryption = encryptionOf(keyValue.value);
      if (encryption !== undefined && keyText(encryption) === key) return false;
      hasOthers = true;
    }
    return hasOthers;
  }
}
