import { type ObjectKey, parseObjectKey } from './object-key.js';
import { KindName, type Resource } from './resources.js';

const NAMESPACES_DIRECTORY = 'namespaces';

/** The objects that a user asked for. An object must match each list that is not empty. */
export interface Selection {
  /** A namespace selects its objects and the Namespace itself. */
  readonly namespaces: readonly string[];
  /** In any spelling that kubectl accepts. */
  readonly kinds: readonly string[];
  readonly names: readonly string[];
  /** The API server's `--etcd-prefix`. Undefined if it is to be found among the keys. */
  readonly registryPrefix: string | undefined;
}

/** Returns whether a selection names a kind that Kubernetes itself does not have. */
export function hasCustomKinds({ kinds }: Selection): boolean {
  return kinds.some((kind) => new KindName(kind).builtIn === undefined);
}

/**
 * Returns the key prefixes that a typed registry prefix may mean. An API server puts a slash before
 * its prefix, but a proxy may put more before that.
 */
export function prefixSpellings(typed: string): string[] {
  const prefix = typed.endsWith('/') ? typed : `${typed}/`;
  return prefix.startsWith('/') ? [prefix] : [`/${prefix}`, prefix];
}

/** Decides by their keys which objects belong to a selection. */
export class ObjectSelector {
  readonly selection: Selection;
  /** The registry prefix, with a slash at its end. */
  readonly prefix: string;
  /** The directories of the kinds that are built in or defined. */
  readonly #directories = new Set<string>();
  readonly #customKinds: KindName[] = [];
  readonly #defined: readonly Resource[];

  /**
   * @param defined the custom resources. One whose definition is missing is still selected by its
   * plural and by a regular singular.
   */
  constructor(selection: Selection, prefix: string, defined: readonly Resource[] = []) {
    this.selection = selection;
    this.prefix = prefix;
    this.#defined = defined;
    for (const kind of selection.kinds.map((typed) => new KindName(typed))) {
      const { builtIn } = kind;
      if (builtIn === undefined) this.#customKinds.push(kind);
      const resources = builtIn ? [builtIn] : defined.filter((each) => kind.means(each));
      for (const { directory } of resources) this.#directories.add(directory);
    }
  }

  /** Returns what a key tells about its object, or undefined if the object is not selected. */
  select(key: Buffer): ObjectKey | undefined {
    const object = parseObjectKey(key.toString(), this.prefix);
    if (object === undefined || !this.#hasDirectory(object.directory)) return undefined;
    const { namespaces, names } = this.selection;
    const namespace = object.directory === NAMESPACES_DIRECTORY ? object.name : object.namespace;
    if (namespaces.length > 0 && !namespaces.includes(namespace)) return undefined;
    return names.length === 0 || names.includes(object.name) ? object : undefined;
  }

  matches(key: Buffer): boolean {
    return this.select(key) !== undefined;
  }

  /** The directories of the selected kinds. Undefined if only the keys can tell them. */
  get directories(): readonly string[] | undefined {
    const isKnown = this.selection.kinds.length > 0 && this.#customKinds.length === 0;
    return isKnown ? [...this.#directories] : undefined;
  }

  /** Returns prefixes that cover the selected keys of a directory. None begins with another. */
  prefixesIn(directory: string): string[] {
    if (!this.#hasDirectory(directory)) return [];
    const start = `${this.prefix}${directory}/`;
    const { namespaces } = this.selection;
    if (namespaces.length === 0 || directory === NAMESPACES_DIRECTORY) return [start];
    const possible = new Set(namespaces.filter((namespace) => !namespace.includes('/')));
    return [...possible].map((namespace) => `${start}${namespace}/`);
  }

  /** Returns the kinds, as typed, that are neither built in, nor defined, nor in `directories`. */
  unknownKinds(directories: Iterable<string>): string[] {
    const known = [...this.#defined, ...[...directories].map(undefinedResource)];
    return this.#customKinds
      .filter((kind) => !known.some((resource) => kind.means(resource)))
      .map(({ typed }) => typed);
  }

  #hasDirectory(directory: string): boolean {
    if (this.selection.kinds.length === 0 || this.#directories.has(directory)) return true;
    return this.#customKinds.some((kind) => kind.means(undefinedResource(directory)));
  }
}

/** Returns the names that a directory alone gives to its resource. */
function undefinedResource(directory: string): Pick<Resource, 'plural' | 'group' | 'aliases'> {
  const [first = '', second = ''] = directory.split('/');
  return first.includes('.')
    ? { plural: second, group: first, aliases: [] }
    : { plural: first, group: '', aliases: [] };
}
