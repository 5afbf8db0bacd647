import { keyText } from '../../../base/bytes.js';
import { inParallel, oneByOne } from '../../../base/chunks.js';
import { ToolError } from '../../../base/tool-error.js';
import { hashOf } from '../../../base/value-hash.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { DEFINITIONS_DIRECTORY, definedResource } from '../../decoding/definitions.js';
import { keyOfPath, type ObjectKey, parseObjectKey, pathOfKey } from '../../decoding/object-key.js';
import type { Selection } from '../../decoding/object-selector.js';
import { OPENSHIFT_RESOURCES, openShiftRoot } from '../../decoding/openshift.js';
import { BUILT_IN_RESOURCES, pluralOf, type Resource } from '../../decoding/resources.js';
import { extendTo } from '../../sources/abilities.js';
import { GapError } from '../../sources/gaps.js';
import { RangeProbe } from '../../sources/range-probe.js';
import { selectedObjects, selectKeys } from '../../sources/selected-objects.js';
import { type KeySource, keyAt, keyPages, keysAt, prefixRange } from '../../sources/source.js';
import { HeldValues } from './held-values.js';
import { withoutDeletion } from './object-update.js';
import {
  isSameObject,
  type OwnerReference,
  pathOf,
  type StoredObject,
  shownObject,
  storedObject,
} from './stored-object.js';

/** Number of keys that are read at the same time. */
const CONCURRENT_READS = 32;
/** Maximum number of values whose facts are remembered. Each takes about 1 kB. */
const MAX_KNOWN_VALUES = 100_000;
/** Maximum number of versions of a terminating object that are read on the way back. */
const MAX_TERMINATING_VERSIONS = 10_000;

/**
 * Reads the Kubernetes objects that one API server has stored below its prefix, usually
 * `/registry/`, at any revision of a source. Objects are addressed by their path, which is the key
 * without the prefix: `pods/shop/web-0`. A restore has two registries: `past`, which it reads the
 * objects from, and `now`, the cluster that gets them.
 *
 * An object that was just read keeps its value in memory, and often the whole page that it came
 * with. Whoever collects objects therefore takes them from {@link hold} or {@link getAll}.
 */
export class Registry {
  readonly source: KeySource;
  /** Ends with a slash. */
  readonly prefix: string;
  readonly options: DecodeOptions;
  /** The custom resources by revision and group. */
  readonly #definitions = new Map<string, Promise<Resource[]>>();
  /** A plan reads an object several times, and decoding takes far longer than hashing. */
  readonly #facts = new Map<string, Omit<StoredObject, 'keyValue'>>();
  readonly #values: HeldValues;

  constructor(source: KeySource, prefix: string, options: DecodeOptions) {
    this.source = source;
    this.prefix = prefix;
    this.options = options;
    this.#values = HeldValues.of(source);
  }

  keyOf(path: string): Buffer {
    return Buffer.from(keyOfPath(path, this.prefix));
  }

  /** @param key one of this registry */
  pathOf(key: Buffer | string): string {
    return pathOfKey(key.toString(), this.prefix) ?? '';
  }

  /** Returns undefined if the key is not that of an object. */
  objectOf(keyValue: KeyValue, revision: number): StoredObject | undefined {
    const id = parseObjectKey(keyValue.key.toString(), this.prefix);
    return id && this.#objectOf(id, keyValue, revision);
  }

  #objectOf(id: ObjectKey, keyValue: KeyValue, revision: number): StoredObject {
    const name = hashOf(keyValue.value) + keyText(keyValue.key);
    let facts = this.#facts.get(name);
    if (facts === undefined) {
      const { keyValue: _, ...decoded } = storedObject(id, keyValue, revision, this.options);
      // A text that was cut out of a value would keep the whole value in memory.
      facts = structuredClone(decoded);
      if (this.#facts.size < MAX_KNOWN_VALUES) this.#facts.set(name, facts);
    }
    return { ...facts, keyValue, revision };
  }

  /**
   * Returns a copy of an object for a plan to keep, whose value may be in a temporary file.
   * @throws ToolError if that file cannot be written
   */
  hold(object: StoredObject): StoredObject {
    return { ...object, keyValue: this.#values.hold(object.keyValue) };
  }

  /** @param revision default: the current one */
  async get(path: string, revision?: number): Promise<StoredObject | undefined> {
    const keyValue = await keyAt(this.source, this.keyOf(path), revision);
    return keyValue && this.objectOf(keyValue, revision ?? keyValue.modRevision);
  }

  /** Returns the objects that exist, by path, each as {@link hold} does. */
  async getAll(paths: readonly string[], revision?: number): Promise<Map<string, StoredObject>> {
    const objects = new Map<string, StoredObject>();
    for await (const object of this.each(paths, revision))
      objects.set(object.path, this.hold(object));
    return objects;
  }

  /** Yields the objects that exist, in the order of their paths in the list. */
  async *each(paths: readonly string[], revision?: number): AsyncGenerator<StoredObject> {
    if (revision === undefined) {
      const reads = inParallel(oneByOne(paths), CONCURRENT_READS, (path) => this.get(path));
      for await (const object of reads) if (object !== undefined) yield object;
      return;
    }
    const lookups = paths.map((path) => ({ key: this.keyOf(path), revision }));
    for await (const found of keysAt(this.source, lookups))
      yield* found.flatMap(([, one]) => (one && this.objectOf(one, revision)) ?? []);
  }

  /**
   * Yields the objects of a directory, such as `pods`.
   * @param at default: the current revision
   */
  async *list(directory: string, at?: number): AsyncGenerator<StoredObject> {
    const range = prefixRange(this.keyOf(`${directory}/`));
    const probe = new RangeProbe(this.source, range);
    for await (const { keyValues, revision } of keyPages(probe, { range, revision: at })) {
      yield* keyValues.flatMap((keyValue) => this.objectOf(keyValue, revision) ?? []);
    }
  }

  async *select(selection: Selection, revision: number): AsyncGenerator<StoredObject> {
    const state = { source: this.source, revision };
    const here = { ...selection, registryPrefix: this.prefix };
    const keys = await selectKeys([state], here, this.options);
    for await (const { keyValue, ...id } of selectedObjects(state, keys)) {
      yield this.#objectOf(id, keyValue, revision);
    }
  }

  /**
   * Returns a terminating object as it would be had its deletion never begun. The result's
   * `revision` is the last one before the object got its `deletionTimestamp`. Edits that people
   * made while it was terminating are kept. An object that is not terminating is returned as it is.
   * Undefined if the source does not go back far enough.
   * @throws ToolError if the changes since then cannot be encoded, and would be lost
   */
  async beforeDeletion(object: StoredObject): Promise<StoredObject | undefined> {
    const earlier = await this.#unmarkedVersion(object);
    if (earlier === undefined || earlier === object || !isSameObject(earlier, object))
      return earlier;
    const value = withoutDeletion(object, earlier, this.options);
    if (typeof value !== 'string')
      return this.objectOf({ ...earlier.keyValue, value }, earlier.revision);
    throw new ToolError(
      'failed',
      `${shownObject(object)} was changed during its deletion, and ${value}`,
      {
        hint: `"undelete" with --rev ${earlier.revision} takes the state before those changes`,
      },
    );
  }

  /** Walks back through the versions of a key to the last one without a `deletionTimestamp`. */
  async #unmarkedVersion(object: StoredObject): Promise<StoredObject | undefined> {
    let version: StoredObject | undefined = object;
    try {
      for (let left = MAX_TERMINATING_VERSIONS; version?.isTerminating; left--) {
        if (left === 0 || version.keyValue.version === 1) return undefined;
        await extendTo(this.source, version.keyValue.modRevision - 1);
        version = await this.get(object.path, version.keyValue.modRevision - 1).catch(
          (error: unknown) => {
            if (!(error instanceof GapError)) throw error;
            // The history lacks that revision. Go on with the last state before the gap.
            return this.get(object.path, error.gap.from - 1);
          },
        );
      }
    } catch (error) {
      if (isEtcdError(error, 'Compacted')) return undefined;
      throw error;
    }
    return version;
  }

  /**
   * Returns the paths at which an owner may be stored. An owner reference does not say whether the
   * owner is in the namespace of its dependent or is cluster-wide, so both are possible.
   */
  async ownerPaths(owner: OwnerReference, namespace: string, revision?: number): Promise<string[]> {
    const { group, kind, name } = owner;
    const isIt = (resource: Resource) => resource.group === group && resource.kind === kind;
    const resource =
      BUILT_IN_RESOURCES.find(isIt) ??
      (await this.#definitionsOf(group, revision)).find(isIt) ??
      (openShiftRoot(this.prefix) === undefined ? undefined : OPENSHIFT_RESOURCES.find(isIt));
    const directory = resource?.directory ?? `${group}/${pluralOf(kind.toLowerCase())}`;
    return [...new Set([pathOf(directory, namespace, name), pathOf(directory, '', name)])];
  }

  #definitionsOf(group: string, revision: number | undefined): Promise<Resource[]> {
    const id = `${revision} ${group}`;
    const resources = this.#definitions.get(id) ?? this.#readDefinitions(group, revision);
    this.#definitions.set(id, resources);
    return resources;
  }

  async #readDefinitions(group: string, revision: number | undefined): Promise<Resource[]> {
    const resources: Resource[] = [];
    const range = prefixRange(this.keyOf(`${DEFINITIONS_DIRECTORY}/`));
    for await (const page of keyPages(this.source, { range, revision, keysOnly: true })) {
      for (const { key } of page.keyValues) {
        if (!key.toString().endsWith(`.${group}`)) continue;
        const stored = await keyAt(this.source, key, page.revision);
        const resource = stored && definedResource(key, stored.value, this.options);
        if (resource !== undefined) resources.push(resource);
      }
    }
    return resources;
  }
}
