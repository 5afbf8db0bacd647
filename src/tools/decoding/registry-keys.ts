import { directoryOf, parseObjectKey, pathOfKey, resourceAt } from './object-key.js';

/**
 * Matches directory names that API servers use below their prefix and that other programs rarely
 * use. A prefix with several such directories belongs to an API server.
 */
const KNOWN_DIRECTORY = new RegExp(
  `(?:^|/)(${[
    'apiextensions\\.k8s\\.io',
    'apiregistration\\.k8s\\.io',
    'clusterrolebindings',
    'clusterroles',
    'configmaps',
    'daemonsets',
    'deployments',
    'flowschemas',
    'masterleases',
    'minions',
    'namespaces',
    'persistentvolumeclaims',
    'persistentvolumes',
    'pods',
    'priorityclasses',
    'replicasets',
    'rolebindings',
    'serviceaccounts',
    'statefulsets',
    'storageclasses',
  ].join('|')})/`,
);
/** A prefix belongs to an API server if it has at least this many different known directories. */
const ENOUGH_DIRECTORIES = 2;
/** Maximum number of prefixes that are considered. */
const MAX_CANDIDATES = 1_000;
/** Matches the default prefix `/registry/`, even when it is nested, as in `/cluster1/registry/`. */
const DEFAULT_PREFIX = /^(?:.*?\/)?registry\//;

/**
 * Determines which Kubernetes resource a key belongs to. API servers store their objects under
 * PREFIX/RESOURCE/… and PREFIX/GROUP/RESOURCE/…, where the prefix is `/registry` unless a flag
 * changes it. Other prefixes are recognized from the keys that were previously passed to
 * {@link learn}.
 */
export class RegistryKeys {
  readonly #candidates = new Map<string, Set<string>>();
  readonly #prefix: string | undefined;

  /** @param prefix the only registry prefix, if it is known */
  constructor(prefix?: string) {
    this.#prefix = prefix;
  }

  learn(key: string): void {
    const match = KNOWN_DIRECTORY.exec(key);
    if (match === null) return;
    const [found, name = ''] = match;
    const prefix = key.slice(0, match.index + found.length - name.length - 1);
    const directories = this.#candidates.get(prefix);
    if (directories !== undefined) directories.add(name);
    else if (this.#candidates.size < MAX_CANDIDATES) this.#candidates.set(prefix, new Set([name]));
  }

  /**
   * Returns the resource name in the form that Kubernetes commands accept: `pods`,
   * `widgets.example.com`. Undefined if the key does not belong to an API server.
   */
  resourceOf(key: string): string | undefined {
    const prefix = this.#prefixOf(key);
    const directory = prefix === undefined ? undefined : directoryOf(key, prefix);
    return directory === undefined ? undefined : resourceAt(directory);
  }

  /** The prefixes that have been recognized by their directories. */
  get prefixes(): string[] {
    return [...this.#candidates]
      .filter(([, directories]) => directories.size >= ENOUGH_DIRECTORIES)
      .map(([prefix]) => prefix);
  }

  /** Returns the namespace of an object's key; empty if the key has none. */
  namespaceOf(key: string): string {
    const prefix = this.#prefixOf(key);
    return (prefix === undefined ? undefined : parseObjectKey(key, prefix))?.namespace ?? '';
  }

  #prefixOf(key: string): string | undefined {
    if (this.#prefix !== undefined) return this.#prefix;
    for (const [prefix, directories] of this.#candidates) {
      if (directories.size >= ENOUGH_DIRECTORIES && pathOfKey(key, prefix) !== undefined)
        return prefix;
    }
    return DEFAULT_PREFIX.exec(key)?.[0];
  }
}
