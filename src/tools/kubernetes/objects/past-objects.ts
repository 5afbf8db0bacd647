import { addTo } from '../../../base/maps.js';
import { ALL_OBJECTS, type Selection } from '../../decoding/object-selector.js';
import { SelectionMatches } from '../../decoding/selection-matches.js';
import {
  deletedNamespace,
  deletedObjects,
  requireBeforeDeletion,
  StateNotFoundError,
  selectionText,
} from './last-deletions.js';
import { ObjectSet, RestoreTooLargeError } from './object-set.js';
import type { Registry } from './registry.js';
import {
  containersOf,
  hasLivedOn,
  isContainer,
  NAMESPACES,
  type StoredObject,
} from './stored-object.js';

/*
 * Finds the past versions that a restore brings back. Kubernetes deletes in stages: an object first
 * gets a `deletionTimestamp` and is then terminating, while what it owns or contains is deleted.
 * Writing back its very last version would only resume the deletion. So this file goes back to the
 * state before the deletion began, and adds the objects that were deleted along with the selected
 * ones.
 *
 * `past` is the source that is read, and `now` is the cluster. A path is a key without the registry
 * prefix, such as `pods/shop/web-0`. A container is a Namespace or a CustomResourceDefinition (a
 * definition), because deleting one deletes the objects in it.
 */

/**
 * Maximum number of past revisions at which objects are listed, to find what was deleted along with
 * the selected ones. Each such listing is costly.
 */
const MAX_STATES = 500;

/**
 * The objects that a restore is about, each in its version from before its deletion. An object is
 * still terminating here in only two cases: it was already being deleted before its namespace or
 * definition was, or its deletion began before the oldest revision of the source.
 */
export interface PastObjects {
  readonly objects: ObjectSet;
  /** The paths of the terminating objects that were wanted, but have no earlier version. */
  readonly tooLate: ReadonlySet<string>;
  /** Number of deleted objects that the selected ones may own, but that cannot be decrypted. */
  readonly hiddenCount: number;
}

export interface ObjectSearch {
  readonly past: Registry;
  readonly now: Registry;
  readonly selection: Selection;
  /**
   * The revision that the user has chosen. By default, objects come from the latest state of a
   * backup if that has them, and otherwise from just before their deletion.
   */
  readonly revision: number | undefined;
  /** Whether to look for the deletion even if the latest state of a backup has the objects. */
  readonly skipsLatest?: boolean;
}

/**
 * Finds the selected objects, and those that were deleted with them.
 * @throws StateNotFoundError, RestoreTooLargeError
 */
export async function selectedPastObjects(search: ObjectSearch): Promise<PastObjects> {
  const { past, now, selection } = search;
  const finder = new Finder(past, now, selection, () => true);
  const isBackup = past.source !== now.source;
  const latest =
    isBackup && !search.skipsLatest ? (await past.source.revisions()).current : undefined;
  const revision = search.revision ?? latest;
  const { namespaces, kinds, names, content } = selection;
  const isWholeNamespaces = names.length === 0 && namespaces.length > 0 && content === undefined;
  if (isWholeNamespaces) await selectNamespaces(finder, search, revision);
  else await selectObjects(finder, search, revision);
  // `--kind`, `--name` or a label may select an owner, such as a Deployment, without the
  // ReplicaSets and pods that it owned. Those must then be added.
  const isFiltered = kinds.length + names.length > 0 || content !== undefined;
  return finder.finish(isFiltered);
}

/**
 * Selects the objects of each namespace from before that namespace's deletion began.
 * @param revision where to look first: the user's revision, or the latest one of a backup
 */
async function selectNamespaces(
  finder: Finder,
  search: ObjectSearch,
  revision: number | undefined,
): Promise<void> {
  const { past, selection } = search;
  for (const name of selection.namespaces) {
    const path = `${NAMESPACES}/${name}`;
    const found = revision === undefined ? undefined : await past.get(path, revision);
    const chosen = found
      ? (await requireBeforeDeletion(past, found)).revision
      : (search.revision ?? (await deletedNamespace(past, name)).revision);
    const count = await finder.select({ namespaces: [name] }, chosen);
    if (count === 0) throw nothingAt(past, chosen, { ...selection, namespaces: [name] });
  }
}

/**
 * Selects objects by kind, name or content. What the state at `revision` lacks is searched among
 * the deletions in the history.
 * @param revision where to look first: the user's revision, or the latest one of a backup
 */
async function selectObjects(
  finder: Finder,
  search: ObjectSearch,
  revision: number | undefined,
): Promise<void> {
  const { past, selection } = search;
  if (revision !== undefined) await finder.select({}, revision);
  const matches = new SelectionMatches(selection);
  for (const object of finder.objects.all()) matches.see(object);
  // If a part of the selection has no object at `revision`, earlier deletions are searched only for
  // objects that are asked for by name, and never if the user has chosen the revision. Otherwise
  // the missing part is an error.
  const staysAtRevision = search.revision !== undefined || selection.names.length === 0;
  // The loop ends, because each round either matches more of the selection or throws.
  for (let part = matches.unmatched(); part !== undefined; part = matches.unmatched()) {
    if (revision !== undefined && staysAtRevision) throw nothingAt(past, revision, part);
    for (const object of await deletedObjects(past, part)) {
      finder.objects.add(object);
      matches.see(object);
    }
  }
}

/**
 * Replaces the deleted objects of a range of keys with their versions from before their deletion
 * began.
 * @param addsDependents whether to add the objects that were deleted with them
 * @throws RestoreTooLargeError
 */
export function pastObjectsOfRange(
  { past, now }: Pick<ObjectSearch, 'past' | 'now'>,
  objects: ObjectSet,
  isInRange: (key: Buffer) => boolean,
  addsDependents = false,
): Promise<PastObjects> {
  return new Finder(past, now, ALL_OBJECTS, isInRange, objects).finish(addsDependents);
}

function nothingAt({ source }: Registry, revision: number, part: Selection): Error {
  return new StateNotFoundError(
    `${source.name} has no ${selectionText(part)} at revision ${revision}`,
  );
}

/** Collects past objects, and then completes them in {@link finish}. */
class Finder {
  readonly objects: ObjectSet;
  readonly #past: Registry;
  readonly #now: Registry;
  readonly #selection: Selection;
  readonly #isInRange: (key: Buffer) => boolean;
  readonly #tooLate = new Set<string>();
  /** The paths of the objects that were not decrypted, so that their owners are unknown. */
  readonly #hidden = new Set<string>();
  #states = 0;

  constructor(
    past: Registry,
    now: Registry,
    selection: Selection,
    isInRange: (key: Buffer) => boolean,
    objects = new ObjectSet(),
  ) {
    this.#past = past;
    this.#now = now;
    this.#selection = selection;
    this.#isInRange = isInRange;
    this.objects = objects;
  }

  /** Adds a part of the selection at a revision, and returns the number of its objects. */
  async select(part: Partial<Selection>, revision: number): Promise<number> {
    let count = 0;
    for await (const object of this.#past.select({ ...this.#selection, ...part }, revision)) {
      if (!this.#isInRange(object.keyValue.key)) continue;
      this.objects.add(this.#past.hold(object));
      count++;
    }
    return count;
  }

  /**
   * Takes every deleted object back to before its deletion began, and adds its dependents.
   * @param addsDependents whether to add the dependents of all deleted objects. Otherwise they are
   *   added only for an object in a foreground deletion, which loses its dependents before it goes.
   */
  async finish(addsDependents: boolean): Promise<PastObjects> {
    await this.#rewindContainers();
    const deleted = await this.#deleted();
    const owners: StoredObject[] = [];
    for (const object of deleted.values()) {
      const earlier = await this.#rewound(object, deleted);
      if (earlier.isTerminating) continue;
      this.objects.add(earlier);
      const hasLostDependents = object.isTerminating && object.awaitsDependents;
      if (addsDependents || hasLostDependents) owners.push(earlier);
    }
    await this.#addDependents(owners);
    const hidden = [...this.#hidden].filter((path) => this.objects.get(path) === undefined);
    const hiddenCount = hidden.length - (await this.#now.getAll(hidden)).size;
    return { objects: this.objects, tooLate: this.#tooLate, hiddenCount };
  }

  /** Returns the objects that have been deleted since, even if they exist again. */
  async #deleted(): Promise<Map<string, StoredObject>> {
    const all = this.objects.all();
    const present = await this.#now.getAll(all.map(({ path }) => path));
    const deleted = all.filter((object) => !hasLivedOn(object, present.get(object.path)));
    return new Map(deleted.map((object) => [object.path, object]));
  }

  /**
   * If the chosen state caught a namespace or a definition while it was being emptied, part of its
   * contents was already gone. So this selects the contents again, from before that deletion began.
   */
  async #rewindContainers(): Promise<void> {
    const done = new Set<string>();
    for (const [id, objects] of await this.#deletedByContainer()) {
      const path = id.slice(id.indexOf(' ') + 1);
      const container = await this.#past.get(path, objects[0]?.revision);
      if (!container?.isTerminating) continue;
      const earlier = await this.#past.beforeDeletion(container);
      if (earlier === undefined) {
        for (const object of objects) this.#tooLate.add(object.path);
        continue;
      }
      if (done.has(`${earlier.revision} ${path}`)) continue;
      done.add(`${earlier.revision} ${path}`);
      await this.#selectContents(earlier);
    }
  }

  /**
   * Groups the deleted objects by their revision and the path of their namespace or definition, as
   * in `99 namespaces/shop`.
   */
  async #deletedByContainer(): Promise<Map<string, StoredObject[]>> {
    const contents = new Map<string, StoredObject[]>();
    for (const object of (await this.#deleted()).values()) {
      for (const path of isContainer(object) ? [object.path] : containersOf(object)) {
        addTo(contents, `${object.revision} ${path}`, object);
      }
    }
    return contents;
  }

  /** Adds a namespace or definition and its contents, as far as they are selected. */
  async #selectContents(container: StoredObject): Promise<void> {
    const { path, directory, name, revision } = container;
    this.#countState();
    const selection = {
      ...this.#selection,
      ...(directory === NAMESPACES && { namespaces: [name] }),
    };
    for await (const object of this.#past.select(selection, revision)) {
      const isInside = object.path === path || containersOf(object).includes(path);
      if (isInside && this.#isInRange(object.keyValue.key))
        this.objects.add(this.#past.hold(object));
    }
  }

  /**
   * Returns the version of an object from before its deletion began. If that version is not wanted
   * or not available, returns the terminating object itself.
   */
  async #rewound(
    object: StoredObject,
    deleted: ReadonlyMap<string, StoredObject>,
  ): Promise<StoredObject> {
    if (!object.isTerminating) return object;
    // If the object was already terminating before the deletion of its namespace or definition
    // began, somebody had deleted it separately. That deletion is not the one that is being undone.
    const isSeparate = containersOf(object).some(
      (path) => deleted.get(path)?.isTerminating === false,
    );
    if (isSeparate) return object;
    const earlier = await this.#past.beforeDeletion(object);
    if (earlier === undefined) this.#tooLate.add(object.path);
    return earlier === undefined ? object : this.#past.hold(earlier);
  }

  async #addDependents(owners: readonly StoredObject[]): Promise<void> {
    const groups = new Map<string, StoredObject[]>();
    for (const owner of owners)
      addTo(groups, `${owner.revision} ${namespaceOfDependents(owner)}`, owner);
    // An object may be found in several states. The earliest state is read last, so its version
    // wins.
    const revisionOf = (group: readonly StoredObject[]) => group[0]?.revision ?? 0;
    for (const group of [...groups.values()].sort((a, b) => revisionOf(b) - revisionOf(a))) {
      this.#countState();
      const found = await this.#past.getAll(await this.#dependents(group), revisionOf(group));
      for (const object of found.values()) {
        const isKnown = object.isTerminating && this.objects.get(object.path) !== undefined;
        if (!isKnown && this.#isInRange(object.keyValue.key)) this.objects.add(object);
      }
    }
  }

  /**
   * Returns the paths of all objects that the owners own or contain, directly or through others.
   * The owners have the same revision and the same {@link namespaceOfDependents}, so that one
   * listing serves them all.
   */
  async #dependents(owners: readonly StoredObject[]): Promise<string[]> {
    const [first] = owners;
    if (first === undefined) return [];
    const scope = namespaceOfDependents(first);
    const selection = { ...ALL_OBJECTS, namespaces: scope === '' ? [] : [scope] };
    /**
     * For the UID of an owner, or the path of a namespace or definition, the objects directly below
     * it.
     */
    const children = new Map<string, Pick<StoredObject, 'path' | 'uid'>[]>();
    for await (const object of this.#past.select(selection, first.revision)) {
      const { path, uid } = object;
      if (object.hiddenBy !== undefined) this.#hidden.add(path);
      const parents = [...object.owners.map((owner) => owner.uid), ...containersOf(object)];
      for (const parent of parents) addTo(children, parent, { path, uid });
    }
    const paths = new Set<string>();
    const queue: Pick<StoredObject, 'path' | 'uid'>[] = [...owners];
    for (const { path, uid } of queue) {
      for (const child of [path, uid].flatMap((parent) => children.get(parent) ?? [])) {
        if (!paths.has(child.path)) queue.push(child);
        paths.add(child.path);
      }
    }
    return [...paths];
  }

  #countState(): void {
    if (++this.#states <= MAX_STATES) return;
    throw new RestoreTooLargeError(`one restore undoes at most ${MAX_STATES} separate deletions`);
  }
}

/**
 * Returns the namespace in which the dependents of an object are, or '' if they can be anywhere.
 */
export function namespaceOfDependents({ directory, namespace, name }: StoredObject): string {
  return directory === NAMESPACES ? name : namespace;
}
