import { prefixEnd } from '../../base/key-range.js';
import { shownKey } from '../../base/shown-key.js';
import type { LabelRequirement } from './label-selector.js';
import {
  directoryOf,
  keyOfPath,
  keyPrefixesOf,
  type ObjectKey,
  parseObjectKey,
} from './object-key.js';
import { OPENSHIFT_RESOURCES, openShiftRoot } from './openshift.js';
import { KindName, type Resource } from './resources.js';

export const NAMESPACES_DIRECTORY = 'namespaces';

/** The objects that a user asked for. An object must match each list that is not empty. */
export interface Selection {
  /** A namespace selects its objects and the Namespace itself. */
  readonly namespaces: readonly string[];
  /** In any spelling that kubectl accepts. */
  readonly kinds: readonly string[];
  readonly names: readonly string[];
  /** The API server's `--etcd-prefix`. Undefined if it is to be found among the keys. */
  readonly registryPrefix: string | undefined;
  /**
   * Conditions on the values of objects. {@link ObjectSelector} sees only keys and ignores them;
   * `matchesContent` in `content-match.ts` applies them.
   */
  readonly content?: ContentSelection | undefined;
}

/** The selection of all objects. */
export const ALL_OBJECTS: Selection = {
  namespaces: [],
  kinds: [],
  names: [],
  registryPrefix: undefined,
};

interface ContentSelection {
  readonly labels: readonly LabelRequirement[];
  /** The label selector as typed. */
  readonly labelText: string;
  /** Helm releases, and their namespaces. A release may have objects outside its namespace. */
  readonly releases: readonly string[];
  readonly releaseNamespaces: readonly string[];
  /** Collects the keys of the objects that could not be tested, because they are encrypted. */
  readonly undecided: Set<string>;
}

/** The keys of several API servers are in one store, and the selection names none of them. */
export class SeveralRegistriesError extends Error {
  override readonly name = 'SeveralRegistriesError';

  constructor(prefixes: readonly string[]) {
    const names = prefixes.map((prefix) => shownKey(Buffer.from(prefix))).join(', ');
    super(`there are several Kubernetes registries: ${names}; --registry-prefix chooses one`);
  }
}

/** Returns whether a selection names a kind that may be a custom resource. */
export function hasCustomKinds({ kinds }: Selection): boolean {
  return kinds.some((kind) => new KindName(kind).mayBeCustom);
}

/**
 * Returns the key prefixes that a typed `--registry-prefix` may mean. An API server turns
 * `registry` into `/registry/`. But a proxy can put its own prefix before that, as in
 * `tenant/registry/`, so the spelling without a leading slash is tried too.
 */
export function prefixSpellings(typed: string): string[] {
  const prefix = typed.endsWith('/') ? typed : `${typed}/`;
  return prefix.startsWith('/') ? [prefix] : [`/${prefix}`, prefix];
}

interface KeySpan {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** Returns one range with all keys of a registry. With OpenShift, it has other keys too. */
export function registryRange(prefix: string): KeySpan {
  const last = keyPrefixesOf(prefix).at(-1) ?? prefix;
  return { key: Buffer.from(prefix), rangeEnd: prefixEnd(Buffer.from(last)) };
}

/**
 * Decides by their keys which objects belong to a selection such as `--namespace shop --kind
 * deploy`, and which ranges of keys must be read to find them. A directory is the part of a key
 * that names the resource: `deployments` in `/registry/deployments/shop/web`.
 */
export class ObjectSelector {
  readonly selection: Selection;
  /** The registry prefix, with a slash at its end. */
  readonly prefix: string;
  /**
   * The directories of the selected kinds: built-in ones, and custom ones with a known definition.
   */
  readonly #directories = new Set<string>();
  readonly #customKinds: KindName[] = [];
  /**
   * The custom resources that the selection names and whose definitions are known, by directory.
   */
  readonly #defined = new Map<string, Resource>();

  /**
   * @param defined the custom resources whose definitions were found. Without its definition, a
   *   custom resource is still selected by its plural and by a regular singular, but not by a short
   *   name.
   */
  constructor(selection: Selection, prefix: string, defined: readonly Resource[] = []) {
    this.selection = selection;
    this.prefix = prefix;
    for (const kind of selection.kinds.map((typed) => new KindName(typed))) {
      const { builtIn } = kind;
      if (kind.mayBeCustom) this.#customKinds.push(kind);
      if (builtIn !== undefined) this.#directories.add(builtIn.directory);
    }
    const ofOpenShift = openShiftRoot(prefix) === undefined ? [] : OPENSHIFT_RESOURCES;
    for (const resource of [...ofOpenShift, ...defined]) this.define(resource);
  }

  /**
   * Takes a custom resource whose CustomResourceDefinition was found. If the selection names it by
   * any of its names, its directory is selected from now on.
   */
  define(resource: Resource): void {
    if (!this.#customKinds.some((kind) => kind.means(resource))) return;
    this.#defined.set(resource.directory, resource);
    this.#directories.add(resource.directory);
  }

  /** The custom resources that the selection names. */
  get defined(): Resource[] {
    return [...this.#defined.values()];
  }

  /** Returns what a key tells about its object, or undefined if the object is not selected. */
  select(key: Buffer): ObjectKey | undefined {
    const object = parseObjectKey(key.toString(), this.prefix);
    if (object === undefined || !this.hasDirectory(object.directory)) return undefined;
    const { namespaces, names } = this.selection;
    const namespace = object.directory === NAMESPACES_DIRECTORY ? object.name : object.namespace;
    if (namespaces.length > 0 && !namespaces.includes(namespace)) return undefined;
    return names.length === 0 || names.includes(object.name) ? object : undefined;
  }

  matches(key: Buffer): boolean {
    return this.select(key) !== undefined;
  }

  /**
   * Returns whether a range of keys may contain a selected object.
   * @param end exclusive; undefined if the range has no upper bound
   */
  overlaps(key: Buffer, end: Buffer | undefined): boolean {
    // A range that ends with its first key plus a zero byte holds just that key.
    if (end?.length === key.length + 1 && end.at(-1) === 0) {
      if (end.subarray(0, -1).equals(key)) return this.matches(key);
    }
    const own = directoryOf(key.toString(), this.prefix);
    const ownEnd = prefixEnd(Buffer.from(keyOfPath(`${own}/`, this.prefix)));
    const isInOne = own !== undefined && end !== undefined && end.compare(ownEnd) <= 0;
    const directories = isInOne ? [own] : this.directories;
    const prefixes =
      directories?.flatMap((each) => this.prefixesIn(each)) ?? keyPrefixesOf(this.prefix);
    return prefixes
      .map((prefix) => Buffer.from(prefix))
      .some((start) => key.compare(prefixEnd(start)) < 0 && (!end || start.compare(end) < 0));
  }

  /**
   * The directories of the selected kinds. Undefined if all kinds or a custom one are selected,
   * because only the stored keys show which directories exist then.
   */
  get directories(): readonly string[] | undefined {
    const isKnown = this.selection.kinds.length > 0 && this.#customKinds.length === 0;
    return isKnown ? [...this.#directories] : undefined;
  }

  /**
   * One range with all keys that can be selected: the directory of the only kind, or else
   * {@link registryRange}.
   */
  get range(): KeySpan {
    const [only, other] = this.directories ?? [];
    if (only === undefined || other !== undefined) return registryRange(this.prefix);
    const key = Buffer.from(keyOfPath(`${only}/`, this.prefix));
    return { key, rangeEnd: prefixEnd(key) };
  }

  /** Returns prefixes that cover the selected keys of a directory. None begins with another. */
  prefixesIn(directory: string): string[] {
    if (!this.hasDirectory(directory)) return [];
    const start = keyOfPath(`${directory}/`, this.prefix);
    const { namespaces } = this.selection;
    if (namespaces.length === 0 || directory === NAMESPACES_DIRECTORY) return [start];
    const possible = new Set(namespaces.filter((namespace) => !namespace.includes('/')));
    return [...possible].map((namespace) => `${start}${namespace}/`);
  }

  /**
   * Returns the selected kinds that seem misspelled, as the user typed them: they are not built in,
   * no CustomResourceDefinition has their name, and they match none of the existing `directories`.
   */
  unknownKinds(directories: Iterable<string>): string[] {
    const known = [...this.defined, ...[...directories].map(undefinedResource)];
    return this.#customKinds
      .filter((kind) => !kind.builtIn && !known.some((resource) => kind.means(resource)))
      .map(({ typed }) => typed);
  }

  /** Returns whether the kind that is stored in a directory is selected. */
  hasDirectory(directory: string): boolean {
    if (this.selection.kinds.length === 0 || this.#directories.has(directory)) return true;
    return this.#customKinds.some((kind) => kind.means(undefinedResource(directory)));
  }
}

/**
 * Returns the names of a resource whose definition is not known, as far as its directory shows
 * them.
 */
function undefinedResource(directory: string): Pick<Resource, 'plural' | 'group' | 'aliases'> {
  const [first = '', second = ''] = directory.split('/');
  return first.includes('.')
    ? { plural: second, group: first, aliases: [] }
    : { plural: first, group: '', aliases: [] };
}
