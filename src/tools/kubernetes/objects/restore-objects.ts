import { boundsOf, isWithin } from '../../../base/range-bounds.js';
import { ToolError } from '../../../base/tool-error.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { Selection } from '../../decoding/object-selector.js';
import { requireKnownKinds } from '../../decoding/selection-matches.js';
import { isJoined } from '../../sources/abilities.js';
import { requireSound } from '../../sources/completeness.js';
import { NoChangeError } from '../../sources/gaps.js';
import { selectKeys } from '../../sources/selected-objects.js';
import type { KeySource, SourceRange } from '../../sources/source.js';
import { deletedObjects, StateNotFoundError } from './last-deletions.js';
import { type PlanOptions, planRestore, type RestorePlan } from './object-restore-plan.js';
import { type PastObjects, pastObjectsOfRange, selectedPastObjects } from './past-objects.js';
import { Registry } from './registry.js';
import type { RegistryWrites } from './registry-writes.js';
import {
  hasChanged,
  isRemade,
  isSameObject,
  NAMESPACES,
  PODS,
  pathOf,
  SLICES,
  type StoredObject,
  summaryOf,
} from './stored-object.js';

/*
 * The entry points for planning a restore of Kubernetes objects, as `undelete` and `backup restore`
 * do it. `planSelection` serves `--namespace`, `--kind` and `--name`, and first searches for the
 * source that is from before the deletion. `planRange` serves a range of keys. DESIGN.md in this
 * folder follows an example through all steps.
 */

/** Objects that controllers delete all the time. */
const SHORT_LIVED_DIRECTORIES = new Set([PODS, SLICES, 'jobs']);

export interface ObjectRestoreOptions
  extends Pick<PlanOptions, 'nowMillis' | 'overwrites' | 'addsDependencies' | 'apiServer'> {
  /** The cluster that gets the objects. */
  readonly cluster: KeySource;
}

interface SelectedRestore {
  readonly selection: Selection;
  /** May be the cluster itself. */
  readonly source: KeySource;
  /** The revision that the user chose. */
  readonly revision: number | undefined;
}

interface SourcedPlan {
  /** The name of the source. */
  readonly source: string;
  readonly plan: RestorePlan;
  /** Number of deleted objects that the selected ones may own, but that cannot be decrypted. */
  readonly hiddenCount: number;
}

/**
 * Plans the restore of a selection, from the newest source that is from before its deletion.
 * @throws ToolError
 */
export function planSelection(
  request: SelectedRestore,
  options: ObjectRestoreOptions,
  decoding: DecodeOptions,
): Promise<SourcedPlan> {
  return new SourceSearch(request, options, decoding).plan();
}

/**
 * Plans the restore of the objects that were taken out of the writes for a range of keys. Yields
 * one plan for each registry, and makes each only when the caller asks for it.
 * @throws ToolError
 */
export async function* planRange(
  writes: RegistryWrites,
  range: SourceRange,
  options: ObjectRestoreOptions,
): AsyncGenerator<SourcedPlan> {
  const bounds = boundsOf(range);
  const isInRange = (key: Buffer): boolean => isWithin(key.toString('latin1'), bounds);
  if (options.addsDependencies) await writes.takePresent(range, options.cluster);
  for (const [past, objects] of writes.taken) {
    const now = new Registry(options.cluster, past.prefix, past.options);
    const found = await pastObjectsOfRange({ past, now }, objects, isInRange);
    const plan = await planRestore(found, {
      ...options,
      past,
      now,
      skipsReplaced: false,
    });
    yield { source: past.source.name, plan, hiddenCount: 0 };
  }
}

/** Returns the dependencies that are missing after the restore. */
export function unmetDependencies({ dependencies, writes }: RestorePlan): StoredObject[] {
  return dependencies.map(({ object }) => object).filter((object) => !writes.has(object));
}

/** The selected objects in one source. */
interface PastState {
  readonly past: Registry;
  readonly now: Registry;
  readonly found: PastObjects;
}

/**
 * Tries the latest state of the source, and then searches its history for the deletion.
 */
class SourceSearch {
  readonly #request: SelectedRestore;
  readonly #options: ObjectRestoreOptions;
  readonly #decoding: DecodeOptions;

  constructor(request: SelectedRestore, options: ObjectRestoreOptions, decoding: DecodeOptions) {
    this.#request = request;
    this.#options = options;
    this.#decoding = decoding;
  }

  async plan(): Promise<SourcedPlan> {
    const { source, revision } = this.#request;
    const latest = await this.#find(source);
    if (latest instanceof StateNotFoundError) {
      const isStore = revision === undefined && isJoined(source) && source.kind !== 'cluster';
      const earlier = isStore ? await this.#find(source, true) : latest;
      if (earlier instanceof StateNotFoundError) throw this.#notFound(latest);
      return await this.#planOf(earlier);
    }
    const planned = await this.#planOf(latest);
    const isChosen = revision !== undefined || source === this.#options.cluster;
    if (isChosen || planned.plan.dependencies.length > 0) return planned;
    return (await differs(latest)) ? planned : this.#planBefore(latest, planned);
  }

  /**
   * Looks further back when the newest backup does not differ from the cluster. That backup may
   * have been made after the objects were deleted and created anew. An older state is restored only
   * if it shows this: it has the selected namespace or named object with another UID.
   *
   * Other objects that only an older backup has may have been deleted on purpose. They are named in
   * the hint of an error, but not restored.
   * @param planned the plan for the newest backup, which is returned if nothing better is found
   */
  async #planBefore(latest: PastState, planned: SourcedPlan): Promise<SourcedPlan> {
    const { source, selection } = this.#request;
    const identities = await this.#identities(latest);
    const hasOtherUids = async (state: PastState): Promise<boolean> =>
      [...(await this.#identities(state))].some(
        ([path, uid]) => (identities.get(path) ?? uid) !== uid,
      );
    let offer: string | undefined;
    const earlier = await this.#find(source, true);
    if (!(earlier instanceof StateNotFoundError)) {
      if (await hasOtherUids(earlier)) return await this.#planOf(earlier);
      offer = await offerOf(earlier.found.objects.all(), earlier.now);
    }
    if (selection.names.length === 0) offer ??= await this.#offerOfDeletions(source, latest);
    if (offer === undefined || planned.plan.writes.size > 0) return planned;
    throw new ToolError('failed', `nothing that is selected was deleted after ${source.name}`, {
      hint: `${offer}; --time and the name of an older backup also choose a state`,
    });
  }

  /** Returns a hint about the selected objects whose deletion is in the history of a backup. */
  async #offerOfDeletions(backup: KeySource, latest: PastState): Promise<string | undefined> {
    const past = new Registry(backup, latest.past.prefix, this.#decoding);
    // Pods come and go in every part of the history, and must not end the search.
    const isMissed = async (objects: readonly StoredObject[]): Promise<boolean> =>
      (await offerOf(objects, latest.now)) !== undefined;
    const deleted = await deletedObjects(past, this.#request.selection, isMissed).catch(
      (error: unknown) => {
        if (error instanceof StateNotFoundError) return [];
        throw error;
      },
    );
    return offerOf(deleted, latest.now);
  }

  /** Returns the UIDs of the named objects, or else of the namespaces, by their paths. */
  async #identities({ past, found }: PastState): Promise<Map<string, string>> {
    const { names, namespaces } = this.#request.selection;
    const all = found.objects.all();
    const objects = all.filter(({ name }) => names.includes(name));
    for (const name of names.length === 0 ? namespaces : []) {
      const path = pathOf(NAMESPACES, '', name);
      const inside = all.find((object) => object.path === path || object.namespace === name);
      const namespace = inside && (await past.get(path, inside.revision));
      if (namespace !== undefined) objects.push(namespace);
    }
    // A value that is not decrypted has no known UID, so the key's create_revision stands in.
    return new Map(
      objects.map(({ path, uid, keyValue }) => [path, uid || `${keyValue.createRevision}`]),
    );
  }

  /** Looks for the selected objects in one source. Returns the error if it lacks their state. */
  async #find(source: KeySource, skipsLatest = false): Promise<PastState | StateNotFoundError> {
    const { selection, revision } = this.#request;
    const keys = await selectKeys([{ source, revision }], selection, this.#decoding);
    const past = new Registry(source, keys.selector.prefix, this.#decoding);
    const now = new Registry(this.#options.cluster, past.prefix, this.#decoding);
    let found: PastObjects;
    try {
      found = await selectedPastObjects({ past, now, selection, revision, skipsLatest });
    } catch (error) {
      if (!(error instanceof StateNotFoundError)) throw error;
      if (!skipsLatest) await requireSound(source);
      if (revision !== undefined) requireKnownKinds(keys);
      return error;
    }
    // A custom kind is unknown in the latest state if its definition was deleted too. So before it
    // is reported as misspelled, it is looked up in the states that the objects come from.
    if (keys.unknownKinds.length > 0) {
      const revisions = new Set(found.objects.all().map((object) => object.revision));
      const states = [...revisions].map((chosen) => ({ source, revision: chosen }));
      requireKnownKinds(await selectKeys(states, selection, this.#decoding));
    }
    return { past, now, found };
  }

  async #planOf({ past, now, found }: PastState): Promise<SourcedPlan> {
    const { selection } = this.#request;
    const { kinds, names } = selection;
    const skipsReplaced = kinds.length + names.length === 0;
    const plan = await planRestore(found, { ...this.#options, past, now, skipsReplaced, names });
    await requireSound(past.source);
    return { source: past.source.name, plan, hiddenCount: found.hiddenCount };
  }

  #notFound(cause: StateNotFoundError): ToolError {
    const { source, revision, selection } = this.#request;
    const lines = [
      source === this.#options.cluster
        ? '--rev takes a revision at which the objects existed, and --from a backup that has them'
        : 'name an older backup; "etcdkit history --from" with the same selection shows when the objects existed',
    ];
    if (revision === undefined && selection.names.length === 0) {
      lines.push('--name selects an object that was deleted without its namespace');
    }
    return new NoChangeError('failed', cause.message, { cause, hint: lines.join('\n') });
  }
}

/**
 * Whether an object normally stays until a user deletes it. Events, Leases and the pods of a
 * Deployment, for example, do not: they come and go by themselves.
 */
export function isLasting(object: StoredObject): boolean {
  const isShortLived = object.owners.length > 0 && SHORT_LIVED_DIRECTORIES.has(object.directory);
  return !isShortLived && !isRemade(object);
}

/** Whether users have changed or deleted one of a state's objects since, even if it is back now. */
async function differs({ now, found }: PastState): Promise<boolean> {
  const objects = found.objects
    .all()
    .filter((object) => isLasting(object) && !object.isTerminating);
  const present = await now.getAll(objects.map(({ path }) => path));
  return objects.some((object) => {
    const current = present.get(object.path);
    if (current === undefined || current.isTerminating) return true;
    if (current.keyValue.createRevision !== object.keyValue.createRevision) return true;
    // If the UID differs although the key was never deleted (it has the same create_revision), an
    // earlier restore has overwritten the object. That is no change by a user.
    const isComparable = object.owners.length === 0 && isSameObject(object, current);
    return isComparable && hasChanged(object, current, now.options);
  });
}

/**
 * Returns a hint that names the past objects that the cluster lacks, and the revision that has
 * them. Undefined if it lacks none.
 */
async function offerOf(
  objects: readonly StoredObject[],
  now: Registry,
): Promise<string | undefined> {
  const lasting = objects.filter(isLasting);
  const present = await now.getAll(lasting.map(({ path }) => path));
  const gone = lasting.filter(({ path }) => !present.has(path));
  const [first] = gone.toSorted((a, b) => a.revision - b.revision);
  if (first === undefined) return undefined;
  return `deleted earlier: ${summaryOf(gone)}; --rev ${first.revision} is from before that`;
}
