import { keyBytes, keyText } from '../../base/bytes.js';
import { differenceOf } from '../../base/key-join.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { decodeValue } from '../decoding/decode-value.js';
import type { ApiServer } from '../kubernetes/objects/api-server.js';
import { type DeletionOptions, refusedDeletions } from '../kubernetes/objects/deletion-check.js';
import {
  type PlanOptions,
  planRestore,
  type RestorePlan,
} from '../kubernetes/objects/object-restore-plan.js';
import { addTo, ObjectSet } from '../kubernetes/objects/object-set.js';
import { withStatusOf } from '../kubernetes/objects/object-update.js';
import { pastObjectsOfRange } from '../kubernetes/objects/past-objects.js';
import { Registry } from '../kubernetes/objects/registry.js';
import {
  isInert,
  isSameObject,
  isSameObjectContent,
  type StoredObject,
} from '../kubernetes/objects/stored-object.js';
import { extendTo, partsIn } from '../sources/abilities.js';
import { requireStates } from '../sources/gaps.js';
import { type KeySource, keyAt } from '../sources/source.js';
import { withoutChanges } from './merge-changes.js';
import {
  type ChosenChanges,
  findTouchedKeys,
  registryAbove,
  type TouchedKey,
  type TouchedKeys,
} from './touched-keys.js';

/** Number of keys whose values are held at the same time. */
const BATCH_KEYS = 64;
/** So many keys of one revision are first tried as a range. */
const MIN_RANGE_KEYS = 8;
/** A conflict names at most this many fields. */
const MAX_NAMED_FIELDS = 5;
/** A larger value is not merged just to find out whether to advise that. */
const MAX_TRIED_BYTES = 64 * 1024;
const UNVALIDATED = 'no API server has validated the merged object; --kubeconfig does that';

export interface RevertOptions extends ChosenChanges {
  /** The cluster that is changed. Except with `onlyDeletions`, it is also the source. */
  readonly into: KeySource;
  /** Whether keys that have changed again are reset too. Default: false. */
  readonly overwrites?: boolean | undefined;
  /** Whether only the changed fields of such keys go back. `overwrites` then settles conflicts of fields. */
  readonly merges?: boolean | undefined;
  readonly apiServer?: ApiServer | undefined;
  /** Whether keys are taken from live leases, as they are with `overwrites`. Default: false. */
  readonly takesLeased?: boolean | undefined;
  /** The `revision` of a plan that the user has agreed to. A later change is always a conflict. */
  readonly agreedAt?: number | undefined;
  /** What happens to a key whose lease is gone, as in a restore. Default: it is left out. */
  readonly lostLeases?: 'skip' | 'drop' | 'grant' | undefined;
  /** Whether deleted objects that the restored ones need are restored too. Default: false. */
  readonly addsDependencies?: boolean | undefined;
  readonly nowMillis: number;
}

/** What becomes of one key. */
export interface RevertStep {
  readonly key: Buffer;
  /** Undefined if the key did not exist before. */
  readonly wanted: KeyValue | undefined;
  readonly current: KeyValue | undefined;
  /** `conflict`: it has changed again. `refused`: the object must not be deleted. */
  readonly kind: 'write' | 'unchanged' | 'conflict' | 'refused';
  /** For the last two kinds: the rest of a sentence that begins with the key. */
  readonly reason?: string | undefined;
  /** Whether `wanted` has later changes in it. */
  readonly isMerged?: boolean;
}

type Judgement = Pick<RevertStep, 'kind'> & Partial<RevertStep>;

/** The part of a plan for Kubernetes objects. */
interface ObjectRevert {
  readonly steps: readonly RevertStep[];
  /** Brings back the earlier objects, and what was deleted with them. */
  readonly restore: RestorePlan | undefined;
  /** The objects that were created. */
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
  const { current, compacted } = revisions;
  const [first = current + 1, last = 0] = [runs[0]?.first, runs.at(-1)?.last];
  if (last > current) {
    throw new ToolError(
      'failed',
      `revision ${last} does not exist yet; the current one is ${current}`,
    );
  }
  if (first <= Math.max(1, compacted)) {
    const reason =
      compacted === 0
        ? 'is the empty store'
        : `cannot be taken back: what was before revision ${compacted} is compacted`;
    throw new ToolError('failed', `revision ${first} ${reason}`, {
      hint:
        compacted === 0
          ? undefined
          : '--from adds backups or a data directory that have it; "etcdkit undelete --overwrite --from" takes earlier values from any snapshot',
    });
  }
  requireStates(revisions, runs);
  const touched = await findTouchedKeys(options, revisions);
  const revision = into === source ? current : (await into.revisions()).current;
  const comparison = new Comparison(options, touched, revision);
  return {
    options,
    revision,
    touched: touched.keys,
    routineCount: touched.routineCount,
    objects: await comparison.planObjects(),
    steps: () => comparison.steps(false),
  };
}

export interface RevertPlan {
  readonly options: RevertOptions;
  /** The revision of the cluster with which the keys were compared. */
  readonly revision: number;
  readonly touched: TouchedKeys['keys'];
  readonly routineCount: number;
  readonly objects: ObjectRevert;
  /** Yields the keys that are no objects, in order. The plan holds no values of them. */
  steps(): AsyncGenerator<RevertStep[]>;
}

/** Compares the touched keys as they were with the cluster at one revision. */
class Comparison {
  readonly revision: number;
  readonly #options: RevertOptions;
  readonly #touched: TouchedKeys;
  /** Undefined if the source has no Kubernetes objects. */
  readonly #past: Registry | undefined;
  /** The last directory that was found to belong to no API server. */
  #plainDirectory: string | undefined;

  constructor(options: RevertOptions, touched: TouchedKeys, revision: number) {
    this.#options = options;
    this.#touched = touched;
    this.revision = revision;
    const { registry } = touched;
    if (registry !== undefined)
      this.#past = new Registry(options.source, registry, options.decoding);
  }

  async *steps(ofObjects: boolean): AsyncGenerator<RevertStep[]> {
    const { source, into, signal } = this.#options;
    const all = [...this.#touched.keys].filter(([, { isObject }]) => isObject === ofObjects);
    all.sort(([a], [b]) => (a < b ? -1 : 1));
    for (let at = 0; at < all.length; at += BATCH_KEYS) {
      signal?.throwIfAborted();
      const some = all.slice(at, at + BATCH_KEYS);
      const [wanted, current] = await Promise.all([
        readKeys(
          source,
          some.map(([key, { stretches }]) => [key, stretches[0].base]),
        ),
        readKeys(
          into,
          some.map(([key]) => [key, this.revision]),
        ),
      ]);
      const steps: RevertStep[] = [];
      for (const [key, touched] of some) {
        const earlier = await this.#withoutDeletion(wanted.get(key), touched);
        const sides = { key: keyBytes(key), wanted: earlier, current: current.get(key) };
        if (!ofObjects) await this.#requirePlain(sides.wanted ?? sides.current);
        const step = { ...sides, ...(await this.#judge(sides, touched)) };
        steps.push(await this.#withLastStatus(step, touched));
      }
      yield steps;
    }
  }

  async planObjects(): Promise<ObjectRevert> {
    const { into, decoding, apiServer } = this.#options;
    const past = this.#past;
    if (past === undefined) return { steps: [], restore: undefined };
    const now = new Registry(into, past.prefix, decoding);
    const steps: RevertStep[] = [];
    for await (const batch of this.steps(true)) steps.push(...batch);
    const doomed = new Map<RevertStep, StoredObject>();
    for (const step of steps.filter(({ kind, wanted }) => kind === 'write' && !wanted)) {
      const object = step.current && now.objectOf(step.current, 0);
      if (object !== undefined) doomed.set(step, object);
    }
    const created = [...doomed.values()];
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
        const object = doomed.get(step);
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
    // The search for what they owned and contained has also found other versions of them.
    for (const object of judged) if (!object.isTerminating) found.objects.add(object);
    await dropPresentDependents(found.objects, chosen, state.now);
    const settings = {
      nowMillis,
      apiServer,
      addsDependencies,
      overwrites: true,
      skipsReplaced: false,
    };
    const restore = await planRestore(found, { ...state, ...settings });
    if (!overwrites || merges) await this.#requireAsJudged(steps, restore);
    const unvalidated = merged.filter(
      (object) => merges && !apiServer && restore.writes.has(object) && !isInert(object),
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

  /** If only the end of a deletion is chosen, its beginning is taken back too. */
  async #withoutDeletion(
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

  /** With an earlier status, the controller of a deleted object would do its work again. */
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
   * A restore replaces the objects as they are now, but they were judged at an earlier revision.
   * @throws ToolError if one of them has changed in between
   */
  async #requireAsJudged(
    steps: readonly RevertStep[],
    { writes, now }: RestorePlan,
  ): Promise<void> {
    const { into, decoding } = this.#options;
    const judged = new Map(steps.map(({ key, current }) => [keyText(key), current]));
    const isEnding = (one: KeyValue | undefined) => one && now.objectOf(one, 0)?.isTerminating;
    for (const [{ keyValue }, modRevision] of writes) {
      const { key } = keyValue;
      const before = judged.get(keyText(key));
      if (!judged.has(keyText(key)) || modRevision === (before?.modRevision ?? 0)) continue;
      const after = modRevision === 0 ? undefined : await keyAt(into, key, modRevision);
      if (before && after && isSameObjectContent(before, after, decoding)) continue;
      // A deletion that has begun goes on.
      if (isEnding(before) && (after === undefined || isEnding(after))) continue;
      throw new ToolError('failed', `${shownKey(key)} has changed while the plan was made`, {
        hint: 'nothing was changed; repeat the command',
      });
    }
  }

  async #judge(
    { key, wanted, current }: Pick<RevertStep, 'key' | 'wanted' | 'current'>,
    touched: TouchedKey,
  ): Promise<Judgement> {
    const { stretches, foreign, lastForeign, lastOwn, isObject } = touched;
    const last = stretches.at(-1)?.last ?? 0;
    const { source, into, overwrites, merges, onlyDeletions, lostLeases, decoding } = this.#options;
    const isSame = (a: KeyValue | undefined, b: KeyValue | undefined): boolean => {
      if (a === undefined || b === undefined) return a === b;
      return isObject ? isSameObjectContent(a, b, decoding) : !differenceOf(a, b, 'lease');
    };
    if (isSame(wanted, current)) return { kind: 'unchanged' };
    // This is how an earlier run has written the key.
    const isDropped = lostLeases === 'drop' && wanted && isSame({ ...wanted, lease: 0n }, current);
    if (isDropped && (await into.leaseSeconds(wanted.lease)) === undefined)
      return { kind: 'unchanged' };
    if (lastForeign > (this.#options.agreedAt ?? Infinity))
      return { kind: 'conflict', reason: `was changed again at revision ${lastForeign}` };
    if (onlyDeletions)
      return current && !overwrites
        ? { kind: 'conflict', reason: 'exists again' }
        : { kind: 'write' };
    const hasLaterChanges = foreign > 0 || lastOwn > 0;
    if (!hasLaterChanges || (foreign > 0 && overwrites && !merges)) return { kind: 'write' };
    if (foreign > last && stretches.length === 1) {
      const after = await keyAt(source, key, last);
      // The later changes have cancelled each other out.
      if (isSame(after, current)) return { kind: 'write' };
      // The object that has replaced the wanted one is gone, which is the first half of this revert.
      const [earlier, successor] = [wanted, after].map((one) => this.#objectOf(one));
      if (!current && earlier && successor && !isSameObject(earlier, successor))
        return { kind: 'write' };
    }
    // What Kubernetes has set meanwhile, such as the node of a pod, stays in any case.
    const mayMerge = merges || foreign === 0;
    const isTried = mayMerge || (current?.value.length ?? 0) <= MAX_TRIED_BYTES;
    const merged = isTried ? await withoutChanges(key, current, touched, this.#options) : undefined;
    const isSettled = merged?.conflicts.length === 0 || overwrites;
    if (!mayMerge || !isSettled)
      return { kind: 'conflict', reason: conflictText(touched, merged?.conflicts, mayMerge) };
    if (merged === undefined) return { kind: 'write' };
    return isSame(merged.value, current)
      ? { kind: 'unchanged' }
      : { kind: 'write', wanted: merged.value, isMerged: foreign > 0 };
  }

  #objectOf(keyValue: KeyValue | undefined): StoredObject | undefined {
    const object = keyValue && this.#past?.objectOf(keyValue, 0);
    return object?.fault === undefined ? object : undefined;
  }

  /** @throws ToolError if the key belongs to a second API server */
  async #requirePlain(keyValue: KeyValue | undefined): Promise<void> {
    if (keyValue === undefined || this.#touched.registry === undefined) return;
    const directory = keyValue.key.toString().replace(/[^/]*$/, '');
    if (directory === this.#plainDirectory || !decodeValue(keyValue.key, keyValue.value)) return;
    const registry = await registryAbove(this.#options.into, directory);
    this.#plainDirectory = directory;
    if (registry === undefined || registry === this.#touched.registry) return;
    throw new ToolError('failed', `${shownKey(keyValue.key)} belongs to another API server`, {
      hint: 'take back the objects of each one separately, with --registry-prefix',
    });
  }
}

/**
 * Says who is in the way, in which fields, and which flags settle that.
 * @param fields those that were changed again; undefined if the values cannot be merged
 */
function conflictText(
  { foreign, lastOwn, isForeignNet }: TouchedKey,
  fields: readonly string[] | undefined,
  isMerging: boolean,
): string {
  const again =
    foreign === 0
      ? `was changed again by Kubernetes at revision ${lastOwn}`
      : `was changed again ${isForeignNet ? 'by' : 'at'} revision ${foreign}`;
  if (fields === undefined)
    return `${again}${isMerging ? ', and cannot be merged' : ''}; --overwrite resets the whole key`;
  if (fields.length === 0) return `${again}, in other fields; --merge keeps those`;
  const names = fields.slice(0, MAX_NAMED_FIELDS).map((path) => shownText(path || '(all)'));
  const flags = foreign === 0 ? '--overwrite' : '--merge --overwrite';
  return `${again}${foreign === 0 ? '' : ' or later'}, in the same fields: ${names.join(', ')}; ${flags} takes those back and keeps the rest`;
}

/** What only comes along with a chosen object replaces nothing, and so may leave its own dependents behind. */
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

/** Reads keys, which are in order, each at its revision. */
async function readKeys(
  source: KeySource,
  wanted: readonly (readonly [key: string, revision: number])[],
): Promise<Map<string, KeyValue | undefined>> {
  const byRevision = new Map<number, string[]>();
  for (const [key, revision] of wanted) addTo(byRevision, revision, key);
  const found = new Map<string, KeyValue | undefined>();
  const read = async ([revision, keys]: [number, string[]]): Promise<void> => {
    let unread = keys;
    // Backups find single keys sooner, and a log would leave out of a range what it does not know.
    const isStored = partsIn(source, revision + 1, revision + 1)[0]?.isLive === false;
    if (keys.length >= MIN_RANGE_KEYS && !isStored) {
      const rangeEnd = Buffer.concat([keyBytes(keys.at(-1) ?? ''), FROM_KEY_END]);
      const range = { key: keyBytes(keys[0] ?? ''), rangeEnd };
      const { keyValues, rest } = await source.page({ range, revision, limit: keys.length });
      for (const keyValue of keyValues) {
        if (keys.includes(keyText(keyValue.key))) found.set(keyText(keyValue.key), keyValue);
      }
      unread = rest === undefined ? [] : keys.filter((key) => key >= keyText(rest.key));
    }
    const values = await Promise.all(unread.map((key) => keyAt(source, keyBytes(key), revision)));
    for (const [index, key] of unread.entries()) found.set(key, values[index]);
  };
  await Promise.all([...byRevision].map(read));
  return found;
}
