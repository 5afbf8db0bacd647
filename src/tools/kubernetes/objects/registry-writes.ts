import { isUtf8 } from 'node:buffer';
import { startsWith } from '../../../base/bytes.js';
import { addTo } from '../../../base/maps.js';
import type { ConditionalWrite } from '../../../client/bulk-write.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue, PROTOBUF_MAGIC } from '../../decoding/decode-value.js';
import { parseObjectKey, registryWith } from '../../decoding/object-key.js';
import { RangeProbe } from '../../sources/range-probe.js';
import { type KeySource, keyPages, prefixRange, type SourceRange } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import { BITMAPS } from './allocation-bitmap.js';
import { ObjectSet } from './object-set.js';
import { Registry } from './registry.js';
import { ACCOUNTS, isSameObject, NAMESPACES, type StoredObject } from './stored-object.js';

/** Maximum number of prefixes that are remembered as being no registry. */
const MAX_REJECTED_PREFIXES = 10_000;

export interface RegistryWritesSettings {
  readonly past: SourceState;
  /**
   * The state, of the source or of the cluster, that decides whether a prefix is a Kubernetes
   * registry. It is one if this state has keys below `PREFIX/namespaces/`.
   */
  readonly witness: SourceState;
  readonly options: DecodeOptions;
  /**
   * Whether objects with an etcd lease, such as Events, count as plain keys, and so are not taken.
   */
  readonly keepsLeased: boolean;
  /** Whether the caller leaves the objects out, so that they need not be collected. */
  readonly isDiscarded?: boolean;
}

/**
 * Separates the Kubernetes objects from the plain keys when a range of keys is restored, as in
 * `undelete /registry/ --prefix`. Plain keys can simply be written. Objects need checks and an
 * order, so they are collected here, and `planRange` in `restore-objects.ts` then plans their
 * restore.
 */
export class RegistryWrites {
  /** The objects that were taken out of the writes, for each registry of the past state. */
  readonly taken = new Map<Registry, ObjectSet>();
  readonly #settings: RegistryWritesSettings;
  readonly #rejected = new Set<string>();

  constructor(settings: RegistryWritesSettings) {
    this.#settings = settings;
  }

  /**
   * Moves the objects among the writes to {@link taken}, and returns the other writes. A write that
   * would replace the cluster's bitmap of node ports or addresses is dropped, because the past
   * bitmap lacks the newer reservations.
   * @throws RestoreTooLargeError
   */
  async others(writes: readonly ConditionalWrite[]): Promise<ConditionalWrite[]> {
    const others: ConditionalWrite[] = [];
    const paths = new Map<Registry, string[]>();
    for (const write of writes) {
      const key = this.#isKubernetes(write) ? write.key.toString() : undefined;
      const registry = key === undefined ? undefined : await this.#registryOf(key);
      if (key !== undefined && registry !== undefined) {
        addTo(paths, registry, registry.pathOf(key));
      } else if (write.notAfter === 0 || !BITMAPS.some((path) => key?.endsWith(`/${path}`))) {
        others.push(write);
      }
    }
    for (const [registry, some] of this.#settings.isDiscarded ? [] : paths) {
      const objects = await registry.getAll(some, this.#settings.past.revision);
      for (const object of objects.values()) this.taken.get(registry)?.add(object);
    }
    return others;
  }

  /**
   * For `--with-dependencies`: also adds to {@link taken} the objects of a range that were never
   * lost, if they may need other objects. They are not written again, but the plan then restores
   * what they lack, such as the volume of a PersistentVolumeClaim.
   * @throws RestoreTooLargeError
   */
  async takePresent(range: SourceRange, cluster: KeySource): Promise<void> {
    const { source, revision } = this.#settings.past;
    const probe = new RangeProbe(source, range);
    for await (const { keyValues } of keyPages(probe, { range, revision })) {
      for (const [registry, objects] of await this.#objectsWithNeeds(keyValues)) {
        await this.#takeIfPresent(objects, registry, cluster);
      }
    }
  }

  /**
   * Returns the objects among some past keys that are not taken yet and that may need others: those
   * that refer to other objects, and ServiceAccounts, which need their bindings.
   */
  async #objectsWithNeeds(keyValues: readonly KeyValue[]): Promise<Map<Registry, StoredObject[]>> {
    const found = new Map<Registry, StoredObject[]>();
    for (const keyValue of keyValues) {
      const { key, value, lease } = keyValue;
      if (lease !== 0n || !isUtf8(key) || !isObjectValue(key, value)) continue;
      const registry = await this.#registryOf(key.toString());
      const object = registry?.objectOf(keyValue, this.#settings.past.revision);
      if (!registry || !object || this.taken.get(registry)?.get(object.path)) continue;
      if (object.references.length > 0 || object.directory === ACCOUNTS) {
        addTo(found, registry, object);
      }
    }
    return found;
  }

  async #takeIfPresent(
    objects: readonly StoredObject[],
    past: Registry,
    cluster: KeySource,
  ): Promise<void> {
    const now = new Registry(cluster, past.prefix, past.options);
    const present = await now.getAll(objects.map(({ path }) => path));
    for (const object of objects) {
      const current = present.get(object.path);
      if (current === undefined || current.isTerminating) continue;
      if (isSameObject(object, current)) this.taken.get(past)?.add(past.hold(object));
    }
  }

  #isKubernetes({ key, content }: ConditionalWrite): boolean {
    if (content === undefined || (content.lease !== 0n && this.#settings.keepsLeased)) return false;
    return isObjectValue(key, content.value) && isUtf8(key);
  }

  /**
   * Finds the registry to which a key belongs. An API server can have any prefix, so each beginning
   * of the key that ends with a slash is tried.
   */
  async #registryOf(key: string): Promise<Registry | undefined> {
    const { past, options } = this.#settings;
    const known = [...this.taken.keys()].find(({ prefix }) => parseObjectKey(key, prefix));
    if (known !== undefined) return known;
    for (let end = key.indexOf('/'); end >= 0; end = key.indexOf('/', end + 1)) {
      const prefix = registryWith(key.slice(0, end + 1));
      if (this.#rejected.has(prefix) || parseObjectKey(key, prefix) === undefined) continue;
      if (await this.#hasNamespaces(prefix)) {
        const registry = new Registry(past.source, prefix, options);
        this.taken.set(registry, new ObjectSet());
        return registry;
      }
      if (this.#rejected.size >= MAX_REJECTED_PREFIXES) this.#rejected.clear();
      this.#rejected.add(prefix);
    }
    return undefined;
  }

  async #hasNamespaces(prefix: string): Promise<boolean> {
    const { past, witness } = this.#settings;
    const { source, revision } = witness;
    const range = prefixRange(Buffer.from(`${prefix}${NAMESPACES}/`));
    // The source may have been told to read only the restored range (its scope). The namespaces may
    // lie outside that range, so the limit is lifted.
    past.source.liftScope();
    try {
      const page = await source.page({ range, revision, limit: 1, keysOnly: true });
      return page.keyValues.length > 0;
    } catch (error) {
      // A user who may read only some keys cannot look for namespaces. The keys then count as
      // plain.
      if (isEtcdError(error, 'PermissionDenied')) return false;
      throw error;
    }
  }
}

/** Most objects are protobuf, which is known by its first bytes without decoding it. */
function isObjectValue(key: Buffer, value: Buffer): boolean {
  return startsWith(value, PROTOBUF_MAGIC) || decodeValue(key, value) !== undefined;
}
