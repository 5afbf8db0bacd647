import { shownText } from '../../../base/shown-key.js';
import {
  type Encryption,
  encryptionOf,
  keyText,
  possibleKeyNames,
} from '../../decoding/encrypted-value.js';
import { prefixRange } from '../../sources/source.js';
import type { HarmAssessment } from './harm-check.js';
import type { Registry } from './registry.js';
import type { StoredObject } from './stored-object.js';

/**
 * The search for a value with the same encryption key gives up after this many values whose key
 * only has the same name.
 */
const MAX_COMPARED_VALUES = 32;

/**
 * What was seen of the cluster's objects of one resource, when none of them could be shown to use
 * the same encryption key as the restored value.
 */
interface OtherKeys {
  /** The name of the wanted key, as far as it takes to tell it from theirs. */
  name: string;
  /** Number of objects whose key has the same name as the wanted one. */
  namesakes: number;
  /** Whether some objects have a key of another name, or are not encrypted. */
  hasOthers: boolean;
  /** A key that the cluster uses and that the user's configuration lacks. */
  lacking: string | undefined;
}

/**
 * Checks that the API server will be able to decrypt a restored value. A single value that it
 * cannot decrypt makes every list of that resource fail.
 *
 * We cannot ask the API server which keys it has. So a value is compared with its neighbours, the
 * objects of the same resource in the cluster: a key that they use must be one that the server has.
 */
export class EncryptionCheck {
  readonly #past: Registry;
  readonly #now: Registry;
  /** By directory and encryption key, because the verdict is the same for all such objects. */
  readonly #verdicts = new Map<string, HarmAssessment>();

  constructor(past: Registry, now: Registry) {
    this.#past = past;
    this.#now = now;
  }

  async judge(object: StoredObject): Promise<HarmAssessment> {
    const encryption = encryptionOf(object.keyValue.value);
    const names = encryption && possibleKeyNames(object.keyValue.value);
    const id = JSON.stringify([object.directory, encryption, names]);
    const verdict =
      this.#verdicts.get(id) ??
      (await (encryption ? this.#judgeKey(object, encryption) : this.#judgePlain(object)));
    this.#verdicts.set(id, verdict);
    return verdict;
  }

  /** Warns if the value is not encrypted but all its neighbours are. */
  async #judgePlain(object: StoredObject): Promise<HarmAssessment> {
    const range = prefixRange(this.#now.keyOf(`${object.directory}/`));
    const [first] = (await this.#now.source.page({ range, limit: 1 })).keyValues;
    if (first === undefined || encryptionOf(first.value) === undefined) return {};
    for await (const { keyValue } of this.#now.list(object.directory)) {
      if (encryptionOf(keyValue.value) === undefined) return {};
    }
    const fact = 'it is not encrypted, unlike all such objects in the cluster';
    return { warning: `${fact}; ${riskOf('the provider identity', object)}` };
  }

  async #judgeKey(object: StoredObject, encryption: Encryption): Promise<HarmAssessment> {
    const usage = await this.#keyUsage(object, encryption);
    if (usage === 'same-key') return {};
    const { name, namesakes, hasOthers, lacking } = usage;
    const key = keyText({ ...encryption, key: name });
    const isDecrypted = object.hiddenBy === undefined;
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

  /** Looks for a neighbour that has the object's key. If there is none, says what they have. */
  async #keyUsage(object: StoredObject, encryption: Encryption): Promise<'same-key' | OtherKeys> {
    const key = keyText(encryption);
    const found: OtherKeys = {
      name: encryption.key,
      namesakes: 0,
      hasOthers: false,
      lacking: undefined,
    };
    for await (const neighbour of this.#now.list(object.directory)) {
      const other = encryptionOf(neighbour.keyValue.value);
      const isAlike = other !== undefined && keyText(other) === key;
      const longerName = isAlike ? differingName(object, neighbour) : undefined;
      if (!isAlike || longerName !== undefined) {
        found.name = longerName ?? found.name;
        found.hasOthers = true;
        if (other && neighbour.hiddenBy && other.provider !== 'kms')
          found.lacking ??= keyText(other);
        continue;
      }
      // An equal name proves nothing, because two clusters often have different keys of one name.
      // The key counts as the same if the user's configuration decrypts both values. If the
      // restored value is not decrypted, it counts as the same if the neighbour's bytes are also in
      // the source that is being restored from.
      const isSameKey =
        object.hiddenBy === undefined
          ? neighbour.hiddenBy === undefined
          : other.keyID === encryption.keyID &&
            (await this.#isInSource(neighbour, object.revision));
      if (isSameKey) return 'same-key';
      if (++found.namesakes === MAX_COMPARED_VALUES) break;
    }
    return found;
  }

  /**
   * Whether the source has the same bytes as a value of the cluster. That shows that the same API
   * servers, with the same keys, have written to both.
   */
  async #isInSource({ path, keyValue }: StoredObject, revision: number): Promise<boolean> {
    if (this.#past.source === this.#now.source) return true;
    return (await this.#past.get(path, revision))?.keyValue.value.equals(keyValue.value) === true;
  }
}

/** Returns the name of one value's key if another's differs after a colon, as `a:1` and `a:2` do. */
function differingName(one: StoredObject, other: StoredObject): string | undefined {
  const ours = possibleKeyNames(one.keyValue.value);
  const theirs = possibleKeyNames(other.keyValue.value);
  return ours.find((name, at) => name !== (theirs[at] ?? name));
}

function riskOf(key: string, { resource }: StoredObject): string {
  const failure = `every list of ${shownText(resource)} fails`;
  return `if the API server lacks ${key}, ${failure} until "etcdkit del" removes the value`;
}
