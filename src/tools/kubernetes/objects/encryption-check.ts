import { shownText } from '../../../base/shown-key.js';
import { type Encryption, encryptionOf, keyText } from '../../decoding/encrypted-value.js';
import { prefixRange } from '../../sources/source.js';
import type { Verdict } from './harm-check.js';
import type { Registry } from './registry.js';
import type { StoredObject } from './stored-object.js';

/** Maximum number of the cluster's values that are looked up in the source. */
const MAX_COMPARED_VALUES = 32;

/**
 * Judges the encryption of values by that of their neighbours in the cluster. One value that the
 * API server cannot decrypt makes it fail every list of that resource.
 */
export class EncryptionCheck {
  readonly #past: Registry;
  readonly #now: Registry;
  /** By directory and key. */
  readonly #verdicts = new Map<string, Verdict>();

  constructor(past: Registry, now: Registry) {
    this.#past = past;
    this.#now = now;
  }

  async judge(object: StoredObject): Promise<Verdict> {
    const encryption = encryptionOf(object.keyValue.value);
    const id = JSON.stringify([object.directory, encryption]);
    const verdict =
      this.#verdicts.get(id) ??
      (await (encryption ? this.#judgeKey(object, encryption) : this.#judgePlain(object)));
    this.#verdicts.set(id, verdict);
    return verdict;
  }

  async #judgePlain(object: StoredObject): Promise<Verdict> {
    const range = prefixRange(this.#now.keyOf(`${object.directory}/`));
    const [first] = (await this.#now.source.page({ range, limit: 1 })).keyValues;
    if (first === undefined || encryptionOf(first.value) === undefined) return {};
    for await (const { keyValue } of this.#now.list(object.directory)) {
      if (encryptionOf(keyValue.value) === undefined) return {};
    }
    const fact = 'it is not encrypted, unlike all such objects in the cluster';
    return { warning: `${fact}; ${riskOf('the provider identity', object)}` };
  }

  async #judgeKey(object: StoredObject, encryption: Encryption): Promise<Verdict> {
    const key = keyText(encryption);
    const isDecrypted = object.hiddenBy === undefined;
    let namesakes = 0;
    let hasOthers = false;
    /** A key of the cluster that the given configuration lacks. */
    let lacking: string | undefined;
    for await (const neighbour of this.#now.list(object.directory)) {
      const other = encryptionOf(neighbour.keyValue.value);
      if (other === undefined || keyText(other) !== key) {
        hasOthers = true;
        if (other && neighbour.hiddenBy && other.provider !== 'kms') lacking ??= keyText(other);
        continue;
      }
      // Two clusters often have different keys of one name.
      const isSameKey = isDecrypted
        ? neighbour.hiddenBy === undefined
        : other.keyID === encryption.keyID && (await this.#isInSource(neighbour, object.revision));
      if (isSameKey) return {};
      if (++namesakes === MAX_COMPARED_VALUES) break;
    }
    const risk = riskOf(key, object);
    if (isDecrypted && namesakes > 0) {
      return { refusal: `it needs ${key}, and the cluster uses another key of that name` };
    }
    if (isDecrypted && lacking !== undefined) {
      const fact = `the configuration is not the API server's: it lacks ${lacking}`;
      return { refusal: `${fact}, which the cluster uses; ${risk}` };
    }
    if (namesakes > 0) return { warning: `the cluster may have another key of that name; ${risk}` };
    const fact = `it needs ${key}, which no such object in the cluster uses`;
    if (isDecrypted || !hasOthers || encryption.provider === 'kms') {
      return { warning: `${fact}; ${riskOf('that key', object)}` };
    }
    const remedy = "--encryption-provider-config with the API server's file shows that it has it";
    return { refusal: `${fact}; ${remedy}` };
  }

  /** Whether a value of the cluster comes from the same API servers as the source. */
  async #isInSource({ path, keyValue }: StoredObject, revision: number): Promise<boolean> {
    if (this.#past.source === this.#now.source) return true;
    return (await this.#past.get(path, revision))?.keyValue.value.equals(keyValue.value) === true;
  }
}

function riskOf(key: string, { resource }: StoredObject): string {
  const failure = `every list of ${shownText(resource)} fails`;
  return `if the API server lacks ${key}, ${failure} until "etcdkit del" removes the value`;
}
