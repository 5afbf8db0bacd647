import { keyBytes } from '../../base/bytes.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import { matchesContent } from '../decoding/content-match.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { DEFINITIONS_DIRECTORY, definedResource } from '../decoding/definitions.js';
import { type NamespaceDeletion, NamespaceLife } from '../decoding/namespace-life.js';
import {
  hasCustomKinds,
  NAMESPACES_DIRECTORY,
  type ObjectSelector,
  registryRange,
  type Selection,
} from '../decoding/object-selector.js';
import {
  nothingSelected,
  requireKnownKinds,
  SelectionMatches,
} from '../decoding/selection-matches.js';
import { hasLog, isJoined } from '../sources/abilities.js';
import { gapAround, knownKey, revisionBefore } from '../sources/gaps.js';
import { type HistoryRequest, type KeyChange, keyHistory } from '../sources/key-history.js';
import { findMatches, selectChanges, selectKeys } from '../sources/selected-objects.js';
import type { KeySource, SourceChange, SourceRange, SourceRevisions } from '../sources/source.js';
import type { SourceState } from '../sources/source-diff.js';

/**
 * Reads the changes of the Kubernetes objects that `--namespace`, `--kind` and such flags select.
 * On the way it learns three things: the custom kinds that are defined, which may select further
 * keys; whether a selected namespace was deleted; and whether each part of the selection has
 * matched anything, so that a mistyped name is an error and not an empty history.
 */
export class ObjectHistory {
  readonly #selection: Selection;
  readonly #keyPrefix: Buffer;
  readonly #decoding: DecodeOptions;
  readonly #lives: ReadonlyMap<string, NamespaceLife>;
  readonly #directories = new Set<string>();
  readonly #matches: SelectionMatches;
  #selector: ObjectSelector | undefined;
  #unknownKinds: readonly string[];

  /** @param keyPrefix only the selected objects whose keys begin with this prefix are read */
  constructor(selection: Selection, keyPrefix: Buffer, decoding: DecodeOptions) {
    this.#selection = selection;
    this.#keyPrefix = keyPrefix;
    this.#decoding = decoding;
    this.#matches = new SelectionMatches(selection);
    this.#unknownKinds = selection.kinds;
    this.#lives = new Map(selection.namespaces.map((name) => [name, new NamespaceLife(decoding)]));
  }

  /**
   * Yields the changes of the selected objects in order. `from` must be above the compacted
   * revision.
   */
  async *changes(
    source: KeySource,
    { from, to, ...request }: HistoryRequest & { readonly from: number },
    revisions: SourceRevisions,
  ): AsyncGenerator<KeyChange[]> {
    const { current, compacted } = revisions;
    const last = Math.min(to ?? current, current);
    const first = Math.max(1, compacted, Math.min(from - 1, last));
    // The selection is worked out from the states before and after the wanted revisions. No state
    // inside a gap can be read, so a start inside one moves back to the revision before the gap,
    // and an end moves forward to its last revision.
    const start = { source, revision: (gapAround(revisions, first)?.from ?? first + 1) - 1 };
    const end = Math.max(start.revision, gapAround(revisions, last)?.to ?? last);
    // The first state of a purged log is incomplete, and listing it would mark the answer as such.
    // The database's first state has all that is known of it and has not changed since.
    const stored = request.isWhatIsLeft && hasLog(source) && (await source.database?.revisions());
    const listed = stored ? { source, revision: Math.max(1, stored.compacted) } : start;
    const keys = await selectChanges(
      source,
      [listed.revision, stored ? Math.max(listed.revision, end) : end],
      this.#selection,
      this.#decoding,
    );
    const { selector } = keys;
    this.#selector = selector;
    this.#unknownKinds = this.#unknownKinds.filter((kind) => keys.unknownKinds.includes(kind));
    const namespaces = `${selector.prefix}${NAMESPACES_DIRECTORY}/`;
    if (start.revision <= last) {
      for (const [name, life] of this.#lives) {
        const namespace = await knownKey(source, Buffer.from(namespaces + name), start.revision);
        life.see(namespace, start.revision);
      }
    }
    // The filter lets the source skip keys that are neither selected nor namespaces. If a custom
    // kind is selected, there is no filter: a CustomResourceDefinition that is created later in the
    // history may tell which keys belong to that kind.
    const keyFilter = hasCustomKinds(this.#selection)
      ? undefined
      : (key: Buffer) => selector.matches(key) || key.toString().startsWith(namespaces);
    const range = this.#rangeToRead(selector);
    const batches = keyHistory(
      source,
      { ...request, range, from, to: last, keyFilter },
      revisions,
      this.#changeFilter(selector, compacted),
    );
    for await (const changes of batches) {
      yield this.#selection.content === undefined
        ? changes
        : changes.filter((change) => this.#hasSelectedContent(change, selector));
    }
    for (const life of this.#lives.values()) life.unchangedUpTo(last);
    await this.#findUnchangedMatches(listed, selector);
  }

  /**
   * Returns the keys to read. If only one kind is selected, and no namespace whose deletion must be
   * noticed, that is the directory of the kind. Otherwise it is the whole registry.
   */
  #rangeToRead(selector: ObjectSelector): SourceRange {
    return this.#lives.size === 0 ? selector.range : registryRange(selector.prefix);
  }

  /**
   * Returns a function that says whether a change is of a selected key. It must see all changes in
   * order, because it also learns from those of namespaces and of definitions of custom kinds.
   */
  #changeFilter(selector: ObjectSelector, compacted: number): (change: SourceChange) => boolean {
    const namespaces = `${selector.prefix}${NAMESPACES_DIRECTORY}/`;
    const definitions = `${selector.prefix}${DEFINITIONS_DIRECTORY}/`;
    const hasDefinitions = hasCustomKinds(this.#selection);
    return (change) => {
      const { isDelete, keyValue } = change;
      const { key, value, modRevision } = keyValue;
      const text = key.toString();
      if (text.startsWith(namespaces) && modRevision > compacted) {
        const life = this.#lives.get(text.slice(namespaces.length));
        life?.unchangedUpTo(revisionBefore(change));
        life?.see(isDelete ? undefined : keyValue, modRevision);
      } else if (hasDefinitions && text.startsWith(definitions)) {
        const resource = definedResource(key, value, this.#decoding);
        if (resource !== undefined) selector.define(resource);
      }
      const object = selector.select(key);
      if (object === undefined) return false;
      if (this.#selection.content === undefined) this.#matches.see(object);
      if (hasDefinitions) this.#directories.add(object.directory);
      return key.subarray(0, this.#keyPrefix.length).equals(this.#keyPrefix);
    };
  }

  /** Whether the object had the selected labels or Helm release before or after a change. */
  #hasSelectedContent({ keyValue, previous }: KeyChange, selector: ObjectSelector): boolean {
    const matches = (side: typeof previous): boolean =>
      matchesContent(this.#selection, side, this.#decoding);
    if (!matches(previous) && !matches(keyValue)) return false;
    const object = selector.select(keyValue.key);
    if (object === undefined) return false;
    this.#matches.see(object);
    return true;
  }

  /**
   * A name or kind that no change has matched is reported as a mistake, unless such an object
   * exists and just did not change. So this looks for those among the existing objects. It first
   * asks a running cluster, which is fast, and then the state before the first change, which may
   * have to come from a backup.
   */
  async #findUnchangedMatches(start: SourceState, selector: ObjectSelector): Promise<void> {
    const { source } = start;
    const hasCluster = source.kind === 'cluster' && isJoined(source);
    for (const state of hasCluster ? [{ source }, start] : [start]) {
      if (this.#matches.unmatched() === undefined) return;
      const here = { ...this.#selection, registryPrefix: selector.prefix };
      const listed = await selectKeys([state], here, this.#decoding, selector.defined);
      await findMatches(state, listed, this.#matches);
    }
  }

  /** The selected namespaces that were deleted in the revisions so far. */
  get deletions(): [name: string, NamespaceDeletion][] {
    return [...this.#lives].flatMap(([name, { deletion }]) => (deletion ? [[name, deletion]] : []));
  }

  /**
   * Whether earlier changes may alter what is said of the selection: a part of it has not matched yet,
   * or the deletion of a namespace may have begun before.
   */
  get needsEarlierChanges(): boolean {
    const isUnmatched = this.#unknownKinds.length > 0 || this.#matches.unmatched() !== undefined;
    return isUnmatched || this.deletions.length > 0;
  }

  /** Whether some keys may be those of selected objects. Call it after {@link changes}. */
  overlaps({ start, end }: RangeBounds): boolean {
    const endBytes = end === undefined ? undefined : keyBytes(end);
    return this.#selector?.overlaps(keyBytes(start), endBytes) ?? false;
  }

  /** @throws ToolError if a kind is unknown, or a part of the selection has matched nothing */
  requireMatch(source: string, compacted = 0): void {
    const selector = this.#selector;
    if (selector === undefined) return;
    const unseen = selector.unknownKinds(this.#directories);
    requireKnownKinds({ unknownKinds: this.#unknownKinds.filter((kind) => unseen.includes(kind)) });
    const selection = this.#matches.unmatched();
    if (selection === undefined) return;
    const hint = `what was deleted before revision ${compacted} is compacted; --from reads backups`;
    const where = `in these revisions of ${source}`;
    throw nothingSelected(
      { selection, prefix: selector.prefix },
      where,
      compacted > 0 ? hint : undefined,
    );
  }
}
