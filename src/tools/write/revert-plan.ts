import { keyBytes, keyText } from '../../base/bytes.js';
import { mapInParallel } from '../../base/chunks.js';
import { addTo } from '../../base/maps.js';
import type { Shortfall } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../decoding/decode-value.js';
import type { ApiServer } from '../kubernetes/objects/api-server.js';
import { type DeletionOptions, refusedDeletions } from '../kubernetes/objects/deletion-check.js';
import { HeldValues } from '../kubernetes/objects/held-values.js';
import {
  type PlanOptions,
  planRestore,
  type RestorePlan,
} from '../kubernetes/objects/object-restore-plan.js';
import { ObjectSet } from '../kubernetes/objects/object-set.js';
import { withStatusOf } from '../kubernetes/objects/object-update.js';
import { pastObjectsOfRange } from '../kubernetes/objects/past-objects.js';
import { Registry } from '../kubernetes/objects/registry.js';
import {
  isSameObject,
  isSameObjectContent,
  isSecretOrConfigMap,
  type StoredObject,
} from '../kubernetes/objects/stored-object.js';
import { extendTo, isJoined } from '../sources/abilities.js';
import { lossesIn, requireStates, spanText } from '../sources/gaps.js';
import { type KeySource, keyAt, keysAt, type SourceRevisions } from '../sources/source.js';
import { type JudgeOptions, KeyJudge, type KeySides } from './judge-key.js';
import {
  type ChosenChanges,
  findTouchedKeys,
  type RevisionRun,
  registryAbove,
  type TouchedKey,
  type TouchedKeys,
} from './touched-keys.js';

/*
 * Makes the plan of `revert`, and of `undelete` when that takes back deletions. `touched-keys.ts`
 * finds the keys of the chosen revisions. This file reads each of them as it was before and as it
 * is now, and `judge-key.ts` decides what becomes of it. Kubernetes objects are then planned
 * together, because they depend on each other. Nothing is written here: `apply-revert.ts` turns the
 * plan into writes.
 */

/** Number of keys whose values are held at the same time. */
const BATCH_KEYS = 64;
/** Number of keys that are judged at the same time. One that has changed again takes further reads. */
const CONCURRENT_JUDGEMENTS = 8;
const UNVALIDATED = 'no API server has validated the merged object; --kubeconfig does that';

export interface RevertOptions extends ChosenChanges, JudgeOptions {
  readonly apiServer?: ApiServer | undefined;
  /** Whether deleted objects that the restored ones need are restored too. Default: false. */
  readonly addsDependencies?: boolean | undefined;
  /** Whether the user has asked for the last change or deletion, and named no revision or time. */
  readonly isLastChange?: boolean | undefined;
  readonly nowMillis: number;
}

/** What becomes of one key. */
export interface RevertStep extends KeySides {
  /**
   * `conflict`: the key has changed again, and stays. `refused`: the key is an object that the
   * chosen changes have created, but deleting it would do harm.
   */
  readonly kind: 'write' | 'unchanged' | 'conflict' | 'refused';
  /** For a conflict or a refusal: the rest of a sentence that begins with the key. */
  readonly reason?: string | undefined;
  /** Whether `wanted` is the result of a merge, and so has later changes in it. */
  readonly isMerged?: boolean;
}

/** The part of a plan for Kubernetes objects. */
interface ObjectRevert {
  readonly steps: readonly RevertStep[];
  /** Brings back the earlier objects, and what was deleted with them. */
  readonly restore: RestorePlan | undefined;
  /** Deletes the objects that the chosen changes have created. */
  readonly deletion?: DeletionOptions & { readonly objects: readonly StoredObject[] };
}

/**
 * Plans to return each key as it last was, without its chosen changes. Only reads.
 * @throws ToolError, RpcError
 */
export async function planRevert(options: RevertOptions): Promise<RevertPlan> {
  const { source, into, runs } = options;
  if (runs[0] !== undefined) await extendTo(source, runs[0].first - 1);
  const revisions = await source.revisions();
  requireInHistory(runs, revisions);
  requireStates(revisions, runs);
  const touched = await findTouchedKeys(options, revisions);
  const revision = into === source ? revisions.current : (await into.revisions()).current;
  const comparison = new Comparison(options, touched, revision);
  return {
    options,
    revision,
    touched: touched.keys,
    registry: touched.registry,
    routineCount: touched.routineCount,
    shortfalls: [...gapShortfalls(options, revisions), ...unprovenChanges(options)],
    objects: await comparison.planObjects(),
    steps: () => comparison.steps('plain keys'),
  };
}

/** A change that a restore may have discarded is not known to be one that the cluster has made. */
function unprovenChanges({ source, runs }: RevertOptions): Shortfall[] {
  if (!isJoined(source)) return [];
  return runs.flatMap(({ first, last }) => source.joinDoubts({ from: first, to: last }));
}

/**
 * Only the net difference across a gap is known. That is all that a revert of the whole gap needs.
 * But it does not show the last change in the gap, nor what keys held when they were deleted there.
 */
function gapShortfalls(options: RevertOptions, revisions: SourceRevisions): Shortfall[] {
  const { runs, onlyDeletions, isLastChange } = options;
  // The last deletion is known to lie in the gap. `origin.ts` says how old the values are.
  if (onlyDeletions ? isLastChange : !isLastChange) return [];
  const effect = onlyDeletions
    ? 'keys get their values from before it, and those that were created and deleted within it are not restored'
    : 'only the net difference across it is known, and not the last change';
  return runs
    .flatMap(({ first, last }) => lossesIn(revisions, first, last))
    .map((gap) => ({
      kind: 'lost-changes',
      text: `the history has a gap at ${spanText(gap)}; ${effect}`,
      hint: onlyDeletions ? undefined : `--rev ${gap.from}..${gap.to} reverts the gap as a whole`,
    }));
}

/** @throws ToolError if a chosen revision is in the future, or if the state before it is gone */
function requireInHistory(
  runs: readonly RevisionRun[],
  { current, compacted }: SourceRevisions,
): void {
  const first = runs[0]?.first ?? current + 1;
  const last = runs.at(-1)?.last ?? 0;
  if (last > current) {
    const message = `revision ${last} does not exist yet; the current one is ${current}`;
    throw new ToolError('failed', message);
  }
  if (first > Math.max(1, compacted)) return;
  if (compacted === 0) throw new ToolError('failed', `revision ${first} is the empty store`);
  const message = `revision ${first} cannot be reverted: the history before revision ${compacted} is compacted`;
  throw new ToolError('failed', message, {
    hint: '--from adds backups or a data directory that have it; "etcdkit undelete --overwrite --from" takes earlier values from any snapshot',
  });
}

export interface RevertPlan {
  readonly options: RevertOptions;
  /** The revision of the cluster with which the keys were compared. */
  readonly revision: number;
  readonly touched: TouchedKeys['keys'];
  readonly registry: TouchedKeys['registry'];
  /** The number of changes in the chosen revisions that are left to Kubernetes. */
  readonly routineCount: number;
  readonly shortfalls: readonly Shortfall[];
  readonly objects: ObjectRevert;
  /**
   * Yields the steps for the plain keys, sorted by key. There may be a million of them, so the plan
   * holds no values, and each call reads the keys again.
   */
  steps(): AsyncGenerator<RevertStep[]>;
}

/** Compares the touched keys as they were with the cluster at one revision. */
class Comparison {
  readonly revision: number;
  readonly #options: RevertOptions;
  readonly #touched: TouchedKeys;
  readonly #judge: KeyJudge;
  /** Reads the objects of the source. Undefined if the source has no Kubernetes objects. */
  readonly #past: Registry | undefined;
  /** The last key prefix that `#requirePlain` has checked. Further keys with it need no check. */
  #plainDirectory: string | undefined;

  constructor(options: RevertOptions, touched: TouchedKeys, revision: number) {
    this.#options = options;
    this.#touched = touched;
    this.revision = revision;
    this.#judge = new KeyJudge(options, (keyValue) => this.#objectOf(keyValue));
    const { registry } = touched;
    if (registry !== undefined)
      this.#past = new Registry(options.source, registry, options.decoding);
  }

  async *steps(part: 'plain keys' | 'objects'): AsyncGenerator<RevertStep[]> {
    const ofObjects = part === 'objects';
    const { source, into, signal } = this.#options;
    const all = [...this.#touched.keys].filter(([, { isObject }]) => isObject === ofObjects);
    all.sort(([a], [b]) => (a < b ? -1 : 1));
    for (let at = 0; at < all.length; at += BATCH_KEYS) {
      signal?.throwIfAborted();
      const some = all.slice(at, at + BATCH_KEYS);
      const [wanted, current] = await Promise.all([
        readKeys(
          source,
          some.map(([key, { changeRanges }]) => [key, changeRanges[0].base]),
        ),
        readKeys(
          into,
          some.map(([key]) => [key, this.revision]),
        ),
      ]);
      const compared: [KeySides, TouchedKey][] = [];
      for (const [key, touched] of some) {
        const earlier = await this.#beforeDeletionBegan(wanted.get(key), touched);
        const sides = { key: keyBytes(key), wanted: earlier, current: current.get(key) };
        if (!ofObjects) await this.#requirePlain(sides.wanted ?? sides.current);
        compared.push([sides, touched]);
      }
      yield await mapInParallel(compared, CONCURRENT_JUDGEMENTS, async ([sides, touched]) =>
        this.#withLastStatus({ ...sides, ...(await this.#judge.judge(sides, touched)) }, touched),
      );
    }
  }

  /** Plans the restore of the earlier objects, and the deletion of those that were created. */
  async planObjects(): Promise<ObjectRevert> {
    const { into, decoding, apiServer } = this.#options;
    const past = this.#past;
    if (past === undefined) return { steps: [], restore: undefined };
    const now = new Registry(into, past.prefix, decoding);
    const steps: RevertStep[] = [];
    const [earlier, present] = [HeldValues.of(past.source), HeldValues.of(into)];
    for await (const batch of this.steps('objects')) {
      for (const step of batch) {
        const wanted = step.wanted && earlier.hold(step.wanted);
        steps.push({ ...step, wanted, current: step.current && present.hold(step.current) });
      }
    }
    const toDelete = new Map<RevertStep, StoredObject>();
    for (const step of steps.filter(({ kind, wanted }) => kind === 'write' && !wanted)) {
      const object = step.current && now.objectOf(step.current, 0);
      if (object !== undefined) toDelete.set(step, object);
    }
    const created = [...toDelete.values()];
    const restore = await this.#planRestore(steps, {
      past,
      now,
      deleted: new Set(created.map(({ path }) => path)),
    });
    const before: DeletionOptions['before'] = ({ keyValue }, path) =>
      past.get(path, this.#stateOf(keyValue.key));
    const options = { now, apiServer, before };
    const refused = await refusedDeletions(created, {
      ...options,
      planned: restore?.writes.keys(),
    });
    return {
      steps: steps.map((step) => {
        const object = toDelete.get(step);
        const reason = object && refused.get(object);
        return reason ? { ...step, kind: 'refused', reason: `was created, and ${reason}` } : step;
      }),
      restore,
      deletion: { ...options, objects: created.filter((object) => !refused.has(object)) },
    };
  }

  async #planRestore(
    steps: readonly RevertStep[],
    state: Pick<PlanOptions, 'past' | 'now' | 'deleted'>,
  ): Promise<RestorePlan | undefined> {
    const { nowMillis, apiServer, overwrites, merges, addsDependencies = false } = this.#options;
    const objects = new ObjectSet();
    const merged: StoredObject[] = [];
    /**
     * A restore also brings back the objects that a restored object owned. It must not do so for
     * these keys, whose own steps write no earlier version, for example because of a conflict.
     */
    const kept = new Set<string>();
    for (const { kind, key, wanted, isMerged } of steps) {
      const object =
        kind === 'write' && wanted ? state.past.objectOf(wanted, this.#stateOf(key)) : undefined;
      if (object === undefined) kept.add(keyText(key));
      else objects.add(object);
      if (object && isMerged) merged.push(object);
    }
    if (objects.size === 0) return undefined;
    const judged = objects.all();
    const chosen = new Set(judged.map(({ path }) => path));
    const found = await pastObjectsOfRange(state, objects, (key) => !kept.has(keyText(key)), true);
    // The search for dependents may have found other versions of the chosen objects too. The
    // versions that were judged, and perhaps merged, take their place.
    for (const object of judged) if (!object.isTerminating) found.objects.add(object);
    await dropPresentDependents(found.objects, chosen, state.now);
    const settings = {
      nowMillis,
      apiServer,
      addsDependencies,
      // The objects with conflicts have been removed above, so the remaining ones may replace their
      // present versions.
      overwrites: true,
      skipsReplaced: false,
    };
    const restore = await planRestore(found, { ...state, ...settings });
    if (!overwrites || merges) await this.#requireAsJudged(steps, restore);
    const unvalidated = merged.filter(
      (object) =>
        merges && !apiServer && restore.writes.has(object) && !isSecretOrConfigMap(object),
    );
    return {
      ...restore,
      warnings: [
        ...restore.warnings,
        ...unvalidated.map((object) => ({ object, reason: UNVALIDATED })),
      ],
    };
  }

  #stateOf(key: Buffer): number {
    return this.#touched.keys.get(keyText(key))?.state ?? 0;
  }

  /**
   * The user may have chosen only the revision that removed an object. Before it, the object was
   * already marked for deletion, and Kubernetes would remove it again. So this returns the object
   * from before the mark, and sets `state` and `beforeDeletion` of `touched` back to the revision
   * of that version.
   */
  async #beforeDeletionBegan(
    wanted: KeyValue | undefined,
    touched: TouchedKey,
  ): Promise<KeyValue | undefined> {
    const object = touched.beforeDeletion === undefined ? undefined : this.#objectOf(wanted);
    const earlier = object?.isTerminating ? await this.#past?.beforeDeletion(object) : undefined;
    if (earlier === undefined) return wanted;
    touched.state = Math.min(touched.state, earlier.revision);
    touched.beforeDeletion = earlier.revision;
    return earlier.keyValue;
  }

  /**
   * Gives an object that comes back the status that it had just before its deletion. With an older
   * status, its controller would do finished work again.
   */
  async #withLastStatus(step: RevertStep, { beforeDeletion }: TouchedKey): Promise<RevertStep> {
    const { kind, key, wanted } = step;
    if (kind !== 'write' || wanted === undefined || beforeDeletion === undefined) return step;
    const { source, decoding, onlyDeletions } = this.#options;
    if (onlyDeletions) return step;
    const object = this.#objectOf(wanted);
    const last = this.#objectOf(await keyAt(source, key, beforeDeletion));
    if (!object || !last || !isSameObject(object, last)) return step;
    const value = withStatusOf(object, last, decoding);
    return typeof value === 'string' ? step : { ...step, wanted: { ...wanted, value } };
  }

  /**
   * Checks that no object has changed while the plan was made. `judge-key.ts` has compared the
   * objects at one revision, and `planRestore` has read them again a moment later. A change in
   * between would be overwritten without having been checked for a conflict.
   * @throws ToolError if there is such a change
   */
  async #requireAsJudged(
    steps: readonly RevertStep[],
    { writes, now }: RestorePlan,
  ): Promise<void> {
    const { into, decoding } = this.#options;
    const judged = new Map(steps.map(({ key, current }) => [keyText(key), current]));
    const isTerminating = (one: KeyValue | undefined) => one && now.objectOf(one, 0)?.isTerminating;
    for (const [{ keyValue }, modRevision] of writes) {
      const { key } = keyValue;
      const before = judged.get(keyText(key));
      if (!judged.has(keyText(key)) || modRevision === (before?.modRevision ?? 0)) continue;
      const after = modRevision === 0 ? undefined : await keyAt(into, key, modRevision);
      if (before && after && isSameObjectContent(before, after, decoding)) continue;
      // A deletion that had begun before may have made progress, which loses nothing.
      if (isTerminating(before) && (after === undefined || isTerminating(after))) continue;
      throw new ToolError('failed', `${shownKey(key)} has changed while the plan was made`, {
        hint: 'nothing was changed; repeat the command',
      });
    }
  }

  #objectOf(keyValue: KeyValue | undefined): StoredObject | undefined {
    const object = keyValue && this.#past?.objectOf(keyValue, 0);
    return object?.fault === undefined ? object : undefined;
  }

  /**
   * Several API servers can share one etcd, under different prefixes. The rules for objects are
   * applied to one of them only, and the objects of another must not be written as plain keys.
   * @throws ToolError if the key belongs to a second API server
   */
  async #requirePlain(keyValue: KeyValue | undefined): Promise<void> {
    if (keyValue === undefined || this.#touched.registry === undefined) return;
    const directory = keyValue.key.toString().replace(/[^/]*$/, '');
    if (directory === this.#plainDirectory || !decodeValue(keyValue.key, keyValue.value)) return;
    const registry = await registryAbove(this.#options.into, directory);
    this.#plainDirectory = directory;
    if (registry === undefined || registry === this.#touched.registry) return;
    throw new ToolError('failed', `${shownKey(keyValue.key)} belongs to another API server`, {
      hint: 'revert the objects of each one separately, with --registry-prefix',
    });
  }
}

/**
 * Removes dependents from a restore if the cluster has an object of their name. A dependent, such
 * as the ReplicaSet of a chosen Deployment, was not chosen itself, and so must not replace
 * anything. If the present object has another UID, the dependent's own dependents are removed too,
 * because their owner does not come back.
 */
async function dropPresentDependents(
  objects: ObjectSet,
  chosen: ReadonlySet<string>,
  now: Registry,
): Promise<void> {
  const others = objects.all().filter(({ path }) => !chosen.has(path));
  const present = await now.getAll(others.map(({ path }) => path));
  const dependents = new Map<string, StoredObject[]>();
  const lost = new Set<StoredObject>();
  for (const object of others) {
    for (const { uid } of object.owners) addTo(dependents, uid, object);
    const current = present.get(object.path);
    if (current === undefined || current.isTerminating) continue;
    objects.delete(object.path);
    if (!isSameObject(object, current)) lost.add(object);
  }
  for (const { path, uid } of lost) {
    objects.delete(path);
    for (const dependent of dependents.get(uid) ?? []) lost.add(dependent);
  }
}

/** Reads keys, each at its own revision. The keys must be sorted. */
async function readKeys(
  source: KeySource,
  wanted: readonly (readonly [key: string, revision: number])[],
): Promise<Map<string, KeyValue | undefined>> {
  const lookups = wanted.map(([key, revision]) => ({ key: keyBytes(key), revision }));
  // The keys of one revision are kept in one place, and a cluster reads neighbours as a range.
  lookups.sort((a, b) => a.revision - b.revision);
  const found = new Map<string, KeyValue | undefined>();
  for await (const some of keysAt(source, lookups))
    for (const [{ key }, keyValue] of some) found.set(keyText(key), keyValue);
  return found;
}
