import type { DecodeOptions } from './decode-value.js';
import { DEFINITIONS_DIRECTORY, definedResource } from './definitions.js';
import { DEFAULT_REGISTRY_PREFIX, directoryOf } from './object-key.js';
import {
  hasCustomKinds,
  ObjectSelector,
  prefixSpellings,
  type Selection,
  SeveralRegistriesError,
} from './object-selector.js';
import { RegistryKeys } from './registry-keys.js';

/** Maximum number of directories of custom resources that are remembered. */
const MAX_DIRECTORIES = 10_000;
/** Matches the `GROUP/PLURAL` of a custom resource's key, with or without a namespace after it. */
const CUSTOM_DIRECTORIES = [/([^/]+\/[^/]+)\/[^/]+\/[^/]+$/, /([^/]+\/[^/]+)\/[^/]+$/];

/**
 * Prepares an `ObjectSelector` for files whose keys cannot be looked up, such as the rows of a
 * database or the entries of a log. The caller passes the keys to {@link see} in any order. The
 * scan finds the registry prefix, and the definitions of the custom kinds that the selection names.
 */
export class SelectionScan {
  readonly #selection: Selection;
  readonly #options: DecodeOptions;
  readonly #hasCustomKinds: boolean;
  /**
   * The prefixes that are expected: `/registry/`, or the spellings of `--registry-prefix`, the
   * preferred one first. A single key with such a prefix is enough to choose it. Any other prefix
   * is chosen only if it has several of Kubernetes' directories, such as `pods` and `namespaces`.
   */
  readonly #expected: readonly string[];
  readonly #seen = new Set<string>();
  readonly #registries = new RegistryKeys();
  /**
   * A selector that only serves to collect the definitions of the selected custom kinds. The
   * registry prefix is not known yet, so it has an empty one and never tests keys.
   */
  readonly #names: ObjectSelector;
  readonly #directories = new Set<string>();

  constructor(selection: Selection, options: DecodeOptions) {
    const { registryPrefix = DEFAULT_REGISTRY_PREFIX } = selection;
    this.#selection = selection;
    this.#options = options;
    this.#hasCustomKinds = hasCustomKinds(selection);
    this.#expected = prefixSpellings(registryPrefix);
    this.#names = new ObjectSelector(selection, '');
  }

  /** Whether further keys cannot change the result. */
  get isComplete(): boolean {
    return !this.#hasCustomKinds && this.#seen.has(this.#expected[0] ?? '');
  }

  /** Whether a registry has been found. */
  get hasRegistry(): boolean {
    return this.#seen.size > 0 || this.#found().length > 0;
  }

  /** @param readValue is called only if the key is that of a CustomResourceDefinition */
  see(key: Buffer, readValue: () => Buffer): void {
    if (this.isComplete) return;
    const text = key.toString();
    const prefix = this.#expected.find((each) => text.startsWith(each));
    if (prefix === undefined) this.#registries.learn(text);
    else this.#seen.add(prefix);
    if (!this.#hasCustomKinds) return;
    if (text.includes(`/${DEFINITIONS_DIRECTORY}/`)) {
      const resource = definedResource(key, readValue(), this.#options);
      if (resource !== undefined) this.#names.define(resource);
    }
    const directories =
      prefix === undefined
        ? CUSTOM_DIRECTORIES.map((form) => form.exec(text)?.[1])
        : [directoryOf(text, prefix)];
    for (const directory of directories) {
      const isWanted = directory !== undefined && this.#names.hasDirectory(directory);
      if (isWanted && this.#directories.size < MAX_DIRECTORIES) this.#directories.add(directory);
    }
  }

  /** @throws SeveralRegistriesError */
  result(): { readonly selector: ObjectSelector; readonly unknownKinds: readonly string[] } {
    const seen = this.#expected.find((each) => this.#seen.has(each));
    const found = seen === undefined ? this.#found() : [seen];
    if (found.length > 1) throw new SeveralRegistriesError(found);
    const prefix = found[0] ?? this.#expected[0] ?? DEFAULT_REGISTRY_PREFIX;
    const selector = new ObjectSelector(this.#selection, prefix, this.#names.defined);
    return { selector, unknownKinds: selector.unknownKinds(this.#directories) };
  }

  /** Returns the recognized prefixes. They do not count if the user has named a prefix. */
  #found(): string[] {
    return this.#selection.registryPrefix === undefined ? this.#registries.prefixes : [];
  }
}
