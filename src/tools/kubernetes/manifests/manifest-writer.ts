import { increment } from '../../../base/maps.js';
import { type PlainObject, plainJson } from '../../../base/plain-value.js';
import { shownKey } from '../../../base/shown-key.js';
import { toYaml } from '../../../base/yaml.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../../decoding/decode-value.js';
import { DEFINITIONS_DIRECTORY } from '../../decoding/definitions.js';
import { listAt, objectAt, textAt, valueAt } from '../../decoding/object-fields.js';
import {
  directoryOf,
  type ObjectKey,
  parseObjectKey,
  resourceAt,
} from '../../decoding/object-key.js';
import type { ObjectSelector } from '../../decoding/object-selector.js';
import { builtInAt } from '../../decoding/resources.js';
import { METADATA_ONLY, typeOfKind } from '../../decoding/schema.js';
import { definitionAsV1 } from './definition-version.js';
import { withoutNulls } from './edit-object.js';
import {
  isAutomatic,
  isFinished,
  isTransient,
  makerOf,
  type OmissionReason,
  ownerCycles,
} from './left-out.js';
import { DEFINITIONS_FOLDER, manifestPath } from './manifest-paths.js';
import { portableObject } from './portable-object.js';

/** Where the workloads have the specification of their pods. */
const POD_SPECS = [
  ['spec'],
  ['spec', 'template', 'spec'],
  ['spec', 'jobTemplate', 'spec', 'template', 'spec'],
];

/**
 * The size up to which an object can be applied without `--server-side`. Plain `kubectl apply`
 * copies the whole object into an annotation, and all annotations together may have 256 KiB.
 */
const MAX_CLIENT_SIDE_BYTES = 255 * 1024;

export interface ManifestOptions {
  readonly selector: ObjectSelector;
  readonly decoding: DecodeOptions;
  /** Reads a key at the same revision from which the objects come. */
  readonly read: (key: Buffer) => Promise<KeyValue | undefined>;
  readonly write: (path: readonly string[], text: string) => Promise<void>;
  /**
   * Is called with a message for each object or field that should be in the manifests but is not.
   */
  readonly onProblem: (line: string) => void;
}

/** Numbers of objects by resource. */
export type ResourceCounts = ReadonlyMap<string, number>;

export interface ManifestSummary {
  readonly written: ResourceCounts;
  /**
   * The written objects that were not selected, but that selected ones need, such as their
   * namespace.
   */
  readonly needed: ResourceCounts;
  /** The needed objects that the source lacks, or that cannot be read. */
  readonly missing: ResourceCounts;
  readonly leftOut: ReadonlyMap<OmissionReason, ResourceCounts>;
  readonly problems: number;
  /** Whether some objects can be applied only after their definitions. */
  readonly needsDefinitionsFirst: boolean;
  /** Whether an object is too large for `kubectl apply` without `--server-side`. */
  readonly needsServerSide: boolean;
  /** Alpha and beta versions of built-in kinds, which a cluster may not serve. */
  readonly unstableVersions: readonly string[];
}

/**
 * Turns stored objects into files for `kubectl apply`. The caller passes each selected object to
 * {@link add}, and then calls {@link finish}. Only UIDs and keys are kept in memory, so that a
 * whole cluster can be exported.
 */
export class ManifestWriter {
  readonly #options: ManifestOptions;
  /** The UIDs of the selected objects. */
  readonly #uids = new Set<string>();
  /** The objects that get a manifest only if their owner is not selected. */
  readonly #owned: { key: Buffer; resource: string; uid: string; owner: string }[] = [];
  readonly #neededKeys = new Set<string>();
  /**
   * Caches the answers of {@link #hasOwnStatus} for custom resources, by `RESOURCE API_VERSION`.
   */
  readonly #keepsStatus = new Map<string, boolean>();
  readonly #written = new Map<string, number>();
  readonly #needed = new Map<string, number>();
  readonly #missing = new Map<string, number>();
  readonly #leftOut = new Map<OmissionReason, Map<string, number>>();
  readonly #unstableVersions = new Set<string>();
  #problems = 0;
  #hasDefinitions = false;
  #needsServerSide = false;

  constructor(options: ManifestOptions) {
    this.#options = options;
  }

  /**
   * Writes a selected object, leaves it out, or sets it aside until its owner is known. Objects
   * that are normally left out are written if the selection asks for them: by kind for transient
   * ones such as Events, and by kind and name for automatic and finished ones.
   */
  async add(key: ObjectKey, keyValue: KeyValue): Promise<void> {
    const { selector, decoding } = this.#options;
    const { resource } = key;
    const { kinds, names } = selector.selection;
    if (isTransient(resource) && kinds.length === 0) return this.#leaveOut('automatic', resource);
    if (resource === 'secrets' && !decoding.showSecrets) return this.#leaveOut('secret', resource);
    const object = this.#decode(key, keyValue);
    if (object === undefined) return;
    const uid = textAt(object, 'metadata', 'uid') ?? '';
    this.#uids.add(uid);
    const isWanted = kinds.length > 0 && names.length > 0;
    if (!isWanted && (isAutomatic(key, object) || (await this.#isManagedEndpoints(key)))) {
      return this.#leaveOut('automatic', resource);
    }
    if (!isWanted && isFinished(resource, object)) return this.#leaveOut('finished', resource);
    const owner = makerOf(resource, object);
    if (!owner) return this.#write(key, object);
    // The key is copied, because it may be a slice that would keep a large buffer in memory.
    this.#owned.push({ key: Buffer.from(keyValue.key), resource, uid, owner });
  }

  /** Writes the objects whose owners are not selected, and the objects that the others need. */
  async finish(): Promise<ManifestSummary> {
    await this.#settleOwned();
    await this.#writeNeeded();
    return {
      written: this.#written,
      needed: this.#needed,
      missing: this.#missing,
      leftOut: this.#leftOut,
      problems: this.#problems,
      needsDefinitionsFirst: this.#hasDefinitions && this.#keepsStatus.size > 0,
      needsServerSide: this.#needsServerSide,
      unstableVersions: [...this.#unstableVersions],
    };
  }

  /** Leaves out the objects that a selected owner makes again, and writes the other owned ones. */
  async #settleOwned(): Promise<void> {
    const cycles = ownerCycles(new Map(this.#owned.map(({ uid, owner }) => [uid, owner])));
    for (const { key, resource, uid, owner } of this.#owned) {
      if (this.#uids.has(owner) && !cycles.has(uid)) {
        this.#leaveOut('owned', resource);
      } else {
        const found = await this.#read(key);
        if (found !== undefined) await this.#write(...found);
      }
    }
  }

  /** Writes the unselected objects that the written ones need, and counts the missing ones. */
  async #writeNeeded(): Promise<void> {
    const { selector } = this.#options;
    const countMissing = (path: string): void =>
      increment(this.#missing, resourceAt(directoryOf(path, '') ?? path));
    // The set grows during the loop, because a needed object may need others.
    for (const path of this.#neededKeys) {
      const key = Buffer.from(selector.prefix + path);
      if (selector.matches(key)) {
        // If a selected object exists, `add` has dealt with it.
        if (!(await this.#options.read(key))) countMissing(path);
        continue;
      }
      const found = await this.#read(key);
      if (found === undefined) {
        countMissing(path);
      } else if (!isAutomatic(...found)) {
        await this.#write(...found);
        increment(this.#needed, found[0].resource);
      }
    }
  }

  async #read(bytes: Buffer): Promise<[ObjectKey, PlainObject] | undefined> {
    const key = parseObjectKey(bytes.toString(), this.#options.selector.prefix);
    const keyValue = key && (await this.#options.read(bytes));
    const object = key && keyValue && this.#decode(key, keyValue);
    return key && object && [key, object];
  }

  /** Reads an object that is only consulted and not written, so its faults are not reported. */
  async #peek(path: string): Promise<PlainObject | undefined> {
    const { selector, read, decoding } = this.#options;
    const found = await read(Buffer.from(selector.prefix + path));
    return found && decodeValue(found.key, found.value, decoding)?.object;
  }

  /** Returns whether an object is the Endpoints that Kubernetes keeps for a Service's selector. */
  async #isManagedEndpoints({ resource, namespace, name }: ObjectKey): Promise<boolean> {
    if (resource !== 'endpoints') return false;
    const service = await this.#peek(`services/specs/${namespace}/${name}`);
    return valueAt(service, 'spec', 'selector') !== undefined;
  }

  /** Decodes an object. If it cannot become a manifest, reports why and returns undefined. */
  #decode(key: ObjectKey, keyValue: KeyValue): PlainObject | undefined {
    const unknown = new Set<string>();
    // Decode with `showSecrets`, because the decoder would otherwise also hide the contents of a
    // custom kind that happens to be called Secret, and its manifest would get placeholders.
    // Without `--show-secrets`, real Secrets are left out entirely: by their key in `add`, or by
    // their type below.
    const options = {
      ...this.#options.decoding,
      showSecrets: true,
      onUnknownField: (field: string) => unknown.add(field),
    };
    const decoded = decodeValue(keyValue.key, keyValue.value, options);
    const fail = (text: string): undefined => {
      this.#problems++;
      this.#options.onProblem(`${shownKey(keyValue.key)} ${text}`);
    };
    if (decoded === undefined) return fail('is left out: it is not a Kubernetes object');
    const { object, storage, apiVersion, kind, damage, notDecrypted } = decoded;
    if (notDecrypted !== undefined)
      return fail(`is left out, because it is encrypted: ${notDecrypted}`);
    if (damage !== undefined) return fail(`is left out, because it is damaged: ${damage}`);
    if (
      storage === 'protobuf' &&
      (typeOfKind(apiVersion, kind) ?? METADATA_ONLY) === METADATA_ONLY
    ) {
      return fail(
        `is left out: the type ${shownKey(Buffer.from(`${apiVersion} ${kind}`))} is unknown`,
      );
    }
    const { name, namespace = '' } = objectAt(object, 'metadata');
    if (
      name !== key.name ||
      namespace !== key.namespace ||
      keyValue.key.toString().includes('\ufffd')
    ) {
      return fail('is left out: the object has a name that does not match its key');
    }
    if (apiVersion === 'v1' && kind === 'Secret' && !this.#options.decoding.showSecrets) {
      this.#leaveOut('secret', key.resource);
      return undefined;
    }
    if (unknown.size > 0) fail(`lacks fields that are unknown: ${[...unknown].join(', ')}`);
    if (key.resource === 'namespaces' && valueAt(object, 'metadata', 'deletionTimestamp')) {
      fail('is being deleted at this revision, so some of its objects may be gone');
    }
    return storage === 'protobuf' ? withoutNulls(object) : object;
  }

  async #write(key: ObjectKey, object: PlainObject): Promise<void> {
    const portable = portableObject(key.resource, object, await this.#hasOwnStatus(key, object));
    const path = manifestPath(key);
    await this.#options.write(path, toYaml(portable));
    increment(this.#written, key.resource);
    for (const needed of neededKeys(key, object)) this.#neededKeys.add(needed);
    this.#hasDefinitions ||= path[0] === DEFINITIONS_FOLDER;
    // Estimate the size of the annotations after `kubectl apply`: the object's own, and a copy of
    // the object in Go's JSON, which writes each of `<`, `>` and `&` as an escape of six
    // characters.
    const annotations = plainJson(objectAt(portable, 'metadata', 'annotations'));
    const json = (plainJson(portable) + annotations).replace(/[<>&]/g, '\\u0000');
    this.#needsServerSide ||= Buffer.byteLength(json) > MAX_CLIENT_SIDE_BYTES;
    const apiVersion = textAt(portable, 'apiVersion') ?? '';
    if (builtInAt(key.directory) !== undefined && /\/v\d+(alpha|beta)\d+$/.test(apiVersion)) {
      this.#unstableVersions.add(`${apiVersion} ${portable.kind}`);
    }
  }

  /**
   * Whether the status of an object belongs in its manifest. That is so for a custom resource whose
   * definition lacks the subresource `status`: its status is then data like any other field.
   */
  async #hasOwnStatus(key: ObjectKey, object: PlainObject): Promise<boolean> {
    const definitionKey = definitionKeyOf(key);
    if (definitionKey === undefined) return false;
    const apiVersion = textAt(object, 'apiVersion') ?? '';
    const id = `${key.resource} ${apiVersion}`;
    let keeps = this.#keepsStatus.get(id);
    if (keeps === undefined) {
      const definition = definitionAsV1((await this.#peek(definitionKey)) ?? {});
      const version = listAt(definition, 'spec', 'versions').find((each) =>
        apiVersion.endsWith(`/${textAt(each, 'name')}`),
      );
      keeps = valueAt(version, 'subresources', 'status') === undefined;
      this.#keepsStatus.set(id, keeps);
    }
    return keeps;
  }

  #leaveOut(reason: OmissionReason, resource: string): void {
    const counts = this.#leftOut.get(reason) ?? new Map<string, number>();
    this.#leftOut.set(reason, counts);
    increment(counts, resource);
  }
}

/** Returns the key, below the registry prefix, of a custom resource's definition. */
function definitionKeyOf({ directory, resource }: ObjectKey): string | undefined {
  const isCustom = directory.includes('.') && builtInAt(directory) === undefined;
  return isCustom ? `${DEFINITIONS_DIRECTORY}/${resource}` : undefined;
}

/**
 * Returns the keys, below the registry prefix, of the cluster-wide objects without which an object
 * is refused or does not work.
 */
function neededKeys(key: ObjectKey, object: PlainObject): string[] {
  const definition = definitionKeyOf(key);
  const names: [directory: string, name: string | undefined][] = [['namespaces', key.namespace]];
  if (key.resource === 'persistentvolumeclaims') {
    names.push(['persistentvolumes', textAt(object, 'spec', 'volumeName')]);
  }
  if (definition === undefined) {
    if (valueAt(object, 'roleRef', 'kind') === 'ClusterRole') {
      names.push(['clusterroles', textAt(object, 'roleRef', 'name')]);
    }
    for (const path of POD_SPECS) {
      names.push(['priorityclasses', textAt(object, ...path, 'priorityClassName')]);
      names.push(['runtimeclasses', textAt(object, ...path, 'runtimeClassName')]);
    }
  }
  const keys = names.flatMap(([directory, name]) => (name ? [`${directory}/${name}`] : []));
  return definition === undefined ? keys : [definition, ...keys];
}
