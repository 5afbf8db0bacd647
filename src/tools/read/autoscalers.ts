import { type KeyText, keyText } from '../../base/bytes.js';
import type { PlainObject } from '../../base/plain-value.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { textAt, valueAt } from '../decoding/object-fields.js';
import { parseObjectKey, possiblePrefixes } from '../decoding/object-key.js';
import { isAnonymousScaling } from '../decoding/routine-changes.js';
import { gapsIn, knownKey, unlessUnknown } from '../sources/gaps.js';
import { type KeySource, prefixRange, type SourceChange } from '../sources/source.js';

/**
 * An autoscaler writes its status right after it has scaled an object. This many revisions after
 * the change of the object are searched for that status.
 */
const STATUS_REVISIONS = 200;
/** The most autoscalers that are read from one namespace, and the most whose keys are cached. */
const MAX_AUTOSCALERS = 5000;

/**
 * Tells whether a HorizontalPodAutoscaler or a person has changed the replicas of an object.
 * `history` folds the autoscaler's changes, and `revert` must not take them back.
 *
 * Usually the object's managed fields name the writer. But a manifest that leaves `replicas` to an
 * autoscaler omits the field, and the API server records no writer for a field that has never had
 * one. For such a change, this class looks at the autoscaler: right after scaling from 2 to 5, it
 * writes `currentReplicas: 2, desiredReplicas: 5` into its own status.
 */
export class Autoscalers {
  readonly #source: KeySource;
  readonly #decoding: DecodeOptions;
  /** Maps the key of a scaled object to the key of its autoscaler. */
  readonly #keys = new Map<KeyText, Buffer>();

  constructor(source: KeySource, decoding: DecodeOptions = {}) {
    this.#source = source;
    this.#decoding = decoding;
  }

  /**
   * Whether an autoscaler has made a change of replicas for which the managed fields name no
   * writer. `before` and `after` are the decoded object on both sides of the change.
   */
  async haveMade(
    { keyValue, gap }: SourceChange,
    before: PlainObject | undefined,
    after: PlainObject | undefined,
  ): Promise<boolean> {
    if (gap || !before || !after || !isAnonymousScaling(before, after)) return false;
    try {
      for await (const status of this.#statusesAfter(keyValue, after)) {
        const isFrom = valueAt(status, 'currentReplicas') === valueAt(before, 'spec', 'replicas');
        const isTo = valueAt(status, 'desiredReplicas') === valueAt(after, 'spec', 'replicas');
        if (isFrom && isTo) return true;
      }
    } catch (error) {
      if (!isEtcdError(error, 'PermissionDenied')) throw error;
    }
    return false;
  }

  /**
   * Yields the statuses that the object's autoscaler has written right after a change, newest
   * first.
   */
  async *#statusesAfter({ key, modRevision }: KeyValue, object: PlainObject) {
    const revisions = await this.#source.revisions();
    const end = Math.min(revisions.current, modRevision + STATUS_REVISIONS);
    const revision = (gapsIn(revisions, modRevision, end)[0]?.from ?? end + 1) - 1;
    if (modRevision <= revisions.compacted) return;
    const known = this.#keys.get(keyText(key));
    let version =
      (known && (await knownKey(this.#source, known, revision))) ??
      (await this.#find(key, object, revision));
    while (version !== undefined && version.modRevision > modRevision) {
      yield valueAt(this.#objectOf(version), 'status');
      version = await knownKey(this.#source, version.key, version.modRevision - 1);
    }
  }

  async #find(key: Buffer, object: PlainObject, revision: number): Promise<KeyValue | undefined> {
    const [prefix = ''] = possiblePrefixes(key.toString());
    const { namespace, name } = parseObjectKey(key.toString(), prefix) ?? {};
    const range = prefixRange(Buffer.from(`${prefix}horizontalpodautoscalers/${namespace}/`));
    const page = await unlessUnknown(
      this.#source.page({ range, revision, limit: MAX_AUTOSCALERS }),
    );
    const found = page?.keyValues.find((each) => {
      const target = valueAt(this.#objectOf(each), 'spec', 'scaleTargetRef');
      return textAt(target, 'name') === name && textAt(target, 'kind') === object.kind;
    });
    if (found !== undefined && this.#keys.size < MAX_AUTOSCALERS)
      this.#keys.set(keyText(key), Buffer.from(found.key));
    return found;
  }

  #objectOf({ key, value }: KeyValue): PlainObject | undefined {
    return decodeValue(key, value, this.#decoding)?.object;
  }
}
