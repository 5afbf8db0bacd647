import { type KeyText, keyText } from '../../../base/bytes.js';
import { MINUTE } from '../../../base/period.js';
import type { TimeBounds } from '../../../base/time-span.js';
import { DEFAULT_REGISTRY_PREFIX } from '../../decoding/object-key.js';
import { namespaceOf } from '../../decoding/object-name.js';
import { routineOfKey } from '../../decoding/routine-changes.js';
import { pathOf } from '../../kubernetes/objects/stored-object.js';
import { Autoscalers } from '../../read/autoscalers.js';
import type { ChangeSummary, DescribeOptions } from '../../read/describe-change.js';
import type { OriginalChange } from '../../sources/change-origins.js';
import { restoresIn } from '../../sources/restores.js';
import type { KeySource } from '../../sources/source.js';
import { isExact, narrowed } from '../../sources/time/chronology.js';
import { type Action, type ActionChange, Writers } from './action.js';
import { type ObservedChange, observe } from './observed-change.js';

/*
 * Guesses which changes belong to one action, for `history`, the page of `ui`, and the warnings of
 * `revert` and `undelete`. A change joins an earlier action in one of four ways. It is the next
 * one of the same writer in the same place (a namespace, or a top-level prefix of plain keys),
 * and times show no pause. Or it belongs to a Helm release whose command is still running. Or it is
 * part of the cascade of a deletion: the removal of what the deleted object owned or contained. Or
 * it is a deletion by which a sync prunes what it no longer needs. Routine changes, such as
 * heartbeats and statuses, are only counted. ../DESIGN.md has the rules.
 */

/** A longer pause of a writer ends its action, in ms. */
export const PAUSE_MILLIS = 2000;
/**
 * The times of changes are often only known within bounds. If the bounds allow two changes to be
 * further apart than this, in ms, the times are too vague to show that the changes belong together.
 */
const VAGUE_MILLIS = 15_000;
/** The longest pause within one Helm command, in ms. Helm may wait long for hooks and pods. */
const HELM_MILLIS = 30 * MINUTE;
/**
 * If the timestamp in an object is this much earlier than the write of its key, in ms, the write is
 * taken for the restore of an old version.
 */
const RESTORED_MILLIS = 5000;
/** The times in objects are cut to whole seconds. */
const STAMP_MILLIS = 1000;
/** Maximum number of actions that a further change can join, apart from cascades. */
const MAX_OPEN_ACTIONS = 100;
/** Maximum number of deleted objects that are remembered, to recognize their cascades. */
const MAX_DELETED = 100_000;
/** Maximum number of objects that an action is remembered to have stopped using. */
const MAX_DROPPED_REFERENCES = 1000;
/** The oldest actions are dropped beyond this many changes. Each takes up to about 1 kB. */
const MAX_KEPT_CHANGES = 100_000;
/**
 * Limits on the changed fields that are kept for display: for how many changes of an action, how
 * many fields of each, how many characters of a value, and how many of those may come before the
 * first difference.
 */
const KEPT = { changes: 100, fields: 5, characters: 120, sharedCharacters: 40 };
/** The field manager under which etcdkit writes through the API server. */
const OWN_MANAGER = 'kubectl-etcdkit';

export interface GroupingOptions extends DescribeOptions {
  /**
   * The source of the changes. Autoscalers are read from it, to find out which scalings they made.
   * It must already know of the restores between the changes.
   */
  readonly source: KeySource;
}

/** The changes that have been decoded, which costs far more than grouping them. */
export type Observations = WeakMap<OriginalChange, ObservedChange>;

/** An action that further changes may join. */
interface Burst {
  readonly action: Action;
  /**
   * The namespace of the objects, or the top-level prefix of plain keys, such as `/app/`. Undefined
   * as long as the action has changed only cluster-wide objects.
   */
  place: string | undefined;
  readonly isOfObjects: boolean;
  /** The lease of its keys, or 0. The holders of different leases are different writers. */
  readonly lease: bigint;
  /** `NAMESPACE/NAME` of the release, if the action is a Helm command. */
  readonly release: string | undefined;
  /**
   * The key of Helm's release record, for as long as its status says that Helm is still at work.
   */
  pendingRecord: KeyText | undefined;
  /** See `ObservedChange.droppedReferences`. At most {@link MAX_DROPPED_REFERENCES}. */
  readonly droppedReferences: Set<string>;
  latest: ChangeSummary;
  /** When the latest change was made. */
  end: TimeBounds;
}

/**
 * Groups changes into actions. They must come in the order of their revisions, but they may be
 * those of only some keys or some revisions.
 */
export class ActionGrouper {
  /** The number of routine changes of each sort, such as status updates. */
  readonly folded = new Map<string, number>();
  /** The number of old actions that did not fit into memory. */
  droppedCount = 0;
  readonly #options: GroupingOptions;
  readonly #observations: Observations | undefined;
  readonly #autoscalers: Autoscalers;
  readonly #actions = new Set<Action>();
  /** Is kept between drops, because a new iterator would step over all dropped actions. */
  #oldest: Iterator<Action> | undefined;
  /** The actions that a further change can join. The most recent one is last. */
  #open: Burst[] = [];
  /**
   * The deletions whose cascades may go on. The map's keys are the names by which a dependent
   * refers to a deleted object (see `ObservedChange.parents`), and the etcd keys of objects that
   * are marked for deletion.
   */
  readonly #deleters = new Map<string, Burst>();
  /** The burst of the latest change that is not routine. */
  #previous: Burst | undefined;
  #keptCount = 0;
  /**
   * The last revision that was seen. It serves to notice revisions that the caller has skipped.
   * After a call of `expectAllFrom` it is infinite, so that no revision counts as skipped.
   */
  #revision = 0;
  /**
   * The latest revision that a run of revisions must not span, because it was skipped or because it
   * has a change that `revert` would take back. An action at the revisions 4 and 6 is listed as
   * 4..6 only if revision 5 is known to be routine.
   */
  #barrier = 0;
  /**
   * The latest time that an API server has noted in an object. No later change was made before it.
   */
  #clock = 0;

  /** @param observations for a caller that groups the same changes several times */
  constructor(options: GroupingOptions, observations?: Observations) {
    this.#options = options;
    this.#observations = observations;
    this.#autoscalers = new Autoscalers(options.source, options.decoding);
  }

  /** The actions so far, in the order in which they began. */
  get actions(): Action[] {
    return [...this.#actions];
  }

  /** Whether Helm has yet to finish an action. */
  isPending(action: Action): boolean {
    return this.#open.some((burst) => burst.action === action && burst.pendingRecord !== undefined);
  }

  /**
   * The caller promises to pass all changes from a revision on, except Kubernetes' Leases and
   * events. A skipped revision is then known to be routine.
   */
  expectAllFrom(revision: number): void {
    this.#barrier = revision - 1;
    this.#revision = Infinity;
  }

  async see(changes: readonly OriginalChange[]): Promise<void> {
    for (const change of changes) {
      const { key, modRevision: revision } = change.keyValue;
      if (revision > this.#revision + 1) this.#barrier = revision - 1;
      this.#revision = Math.max(this.#revision, revision);
      // Most changes are heartbeats, which can be recognized by their keys, without decoding the
      // values.
      const byKey = routineOfKey(key);
      if (byKey === undefined) {
        const observed =
          this.#observations?.get(change) ??
          (await observe(change, this.#options, this.#autoscalers));
        this.#observations?.set(change, observed);
        this.#seeObserved(observed);
        continue;
      }
      this.#fold(byKey);
      // Below a prefix other than `/registry/`, this may be a plain key that only looks like one of
      // Kubernetes. `revert` would take its change back.
      if (routineOfKey(key, DEFAULT_REGISTRY_PREFIX) === undefined) this.#barrier = revision;
    }
  }

  #seeObserved(observed: ObservedChange): void {
    const { summary, object } = observed;
    const { time, isRestored } = this.#timeOf(observed);
    if (summary.routine === undefined) {
      // No command outlasts a restore. Times need not show that: they may be estimates, and an
      // object that is brought back afterwards has its old ones.
      if (this.#isFirstAfterRestore(summary.revision)) this.#open = [];
      const writer = writerOf(observed, isRestored);
      const burst = this.#burstOf(observed, writer, time) ?? this.#begin(observed, writer, time);
      this.#add(burst, observed, time);
    } else {
      this.#fold(summary.routine);
      this.#extendCascade(observed);
    }
    // `revert` leaves the routine changes of objects alone, but not the heartbeats of plain keys.
    if (summary.routine === undefined || object === undefined) this.#barrier = summary.revision;
  }

  /** Whether the cluster was restored between the previous change of an action and a revision. */
  #isFirstAfterRestore(revision: number): boolean {
    const from = this.#previous?.latest.revision ?? revision;
    return restoresIn(this.#options.source, { from, to: revision }).some(
      (restore) => from <= restore.revision && restore.revision < revision,
    );
  }

  #fold(routine: string): void {
    this.folded.set(routine, (this.folded.get(routine) ?? 0) + 1);
  }

  /**
   * Returns when a change was made. Where the source only estimates times, the time that the API
   * server has noted in the object is more precise, and is used if it fits the estimate.
   */
  #timeOf({ summary, stamp }: ObservedChange): { time: TimeBounds; isRestored: boolean } {
    const known = narrowed(summary.time, { notBefore: this.#clock, notAfter: undefined });
    if (stamp === undefined) return { time: known, isRestored: false };
    if (stamp < (known.notBefore ?? 0) - RESTORED_MILLIS) return { time: known, isRestored: true };
    if (isExact(summary.time) || stamp > (known.notAfter ?? Infinity) + STAMP_MILLIS)
      return { time: known, isRestored: false };
    this.#clock = Math.max(this.#clock, stamp);
    const notAfter = stamp + STAMP_MILLIS;
    // An earlier change without a time of its own, such as a deletion, was made before this one.
    for (const burst of this.#open) {
      if (notAfter < (burst.end.notAfter ?? Infinity)) burst.end = { ...burst.end, notAfter };
    }
    return { time: { notBefore: stamp, notAfter }, isRestored: false };
  }

  /** Returns the earlier action that a change joins, if there is one. */
  #burstOf(observed: ObservedChange, writer: string, time: TimeBounds): Burst | undefined {
    const { summary } = observed;
    if (summary.gap !== undefined) return undefined;
    // The changes of one revision stay together, because `revert --rev` takes all of them back.
    const previous = this.#previous;
    if (previous?.latest.revision === summary.revision && !previous.action.gap) return previous;
    const cause =
      this.#cascadeOf(observed) ??
      this.#open.findLast((burst) => isPrunedBy(burst, observed, time));
    if (cause !== undefined) return cause;
    const continued = this.#open.findLast((burst) =>
      burst.release === undefined
        ? continuesBurst(burst, observed, writer, time)
        : continuesHelm(burst, observed, writer, time),
    );
    if (continued && continued.release === undefined && isAnonymous(writer))
      continued.action.isJoinedByTime = true;
    return continued;
  }

  /**
   * If an object is being deleted as part of a cascade, returns the action that began the cascade,
   * however long ago that was.
   */
  #cascadeOf({ summary, phase, parents = [] }: ObservedChange): Burst | undefined {
    if (phase === undefined) return undefined;
    const names = phase === 'continues' ? [keyText(summary.key), ...parents] : parents;
    return names.map((name) => this.#deleters.get(name)).find((burst) => burst !== undefined);
  }

  /**
   * Follows a cascade through a routine change. When a Deployment is deleted, the deletion of its
   * ReplicaSet is routine and is not listed. It is still remembered, so that what the ReplicaSet
   * owned is traced back to the same action.
   */
  #extendCascade(observed: ObservedChange): void {
    const burst = this.#cascadeOf(observed);
    if (burst !== undefined) this.#noteDeletion(burst, observed);
  }

  /**
   * Remembers a deleted object for the rest of its cascade, and forgets one that is created again.
   */
  #noteDeletion(burst: Burst, { summary, phase, uid, container }: ObservedChange): void {
    const note = (name: string | undefined, takesAlong: boolean): void => {
      if (name !== undefined && takesAlong) this.#deleters.set(name, burst);
      else if (name !== undefined) this.#deleters.delete(name);
    };
    if (phase === undefined && summary.action !== 'created') return;
    // What an object owns may be deleted after the object is gone. The contents of a namespace or a
    // CustomResourceDefinition are deleted while that is still marked for deletion.
    const isMarked = phase !== undefined && summary.action !== 'deleted';
    note(uid, phase !== undefined);
    note(container, isMarked);
    note(keyText(summary.key), isMarked);
    for (const name of this.#deleters.keys()) {
      if (this.#deleters.size <= MAX_DELETED) break;
      this.#deleters.delete(name);
    }
  }

  #begin(observed: ObservedChange, writer: string, time: TimeBounds): Burst {
    const { summary, object, record } = observed;
    const { user, gap } = summary;
    const empty = { helm: undefined, isJoinedByTime: false, runs: [], changes: new Map() };
    const action = { ...empty, writer, user, time, gap };
    const release = record !== undefined || writer === 'helm' ? observed.release : undefined;
    const burst: Burst = {
      action,
      place: undefined,
      isOfObjects: object !== undefined,
      lease: observed.lease,
      release,
      pendingRecord: undefined,
      droppedReferences: new Set(),
      latest: summary,
      end: time,
    };
    const place = placeOf(observed);
    // A new action ends the previous one of the same release, or of the same writer in that place.
    const isSuperseded = (other: Burst): boolean =>
      release === undefined
        ? other.release === undefined &&
          other.action.writer === writer &&
          other.place === place &&
          other.action.user === user
        : other.release === release;
    this.#actions.add(action);
    if (gap === undefined)
      this.#open = [...this.#open.filter((other) => !isSuperseded(other)), burst].slice(
        -MAX_OPEN_ACTIONS,
      );
    return burst;
  }

  #add(burst: Burst, observed: ObservedChange, time: TimeBounds): void {
    const { summary, record } = observed;
    const { action } = burst;
    const key = keyText(summary.key);
    this.#addRevision(burst, summary);
    const known = action.changes.get(key);
    if (known === undefined) {
      action.changes.set(key, changeOf(observed, action.changes.size < KEPT.changes));
      this.#keptCount += Number(this.#actions.has(action));
    } else {
      known.last = summary.revision;
      known.facts &&= summary.facts;
      if (observed.phase !== undefined || summary.action === 'deleted')
        known.effect = effectOf(observed);
    }
    if (record?.begins !== undefined) [action.helm, burst.pendingRecord] = [record.begins, key];
    else if (burst.pendingRecord === key && !record?.isPending) burst.pendingRecord = undefined;
    for (const path of observed.droppedReferences ?? []) {
      if (burst.droppedReferences.size < MAX_DROPPED_REFERENCES) burst.droppedReferences.add(path);
    }
    burst.place ??= placeOf(observed);
    burst.latest = { ...summary, fields: [] };
    burst.end = time;
    if (!isExact(action.time)) action.time = { ...action.time, notAfter: time.notAfter };
    this.#previous = burst;
    this.#noteDeletion(burst, observed);
    this.#dropOldest();
  }

  #addRevision({ action: { runs }, isOfObjects }: Burst, { revision, gap }: ChangeSummary): void {
    const run = runs.at(-1);
    const isNext = run !== undefined && revision <= run.last + 1;
    if (run !== undefined && (isNext || (isOfObjects && this.#barrier <= run.last)))
      runs[runs.length - 1] = { first: run.first, last: revision };
    else runs.push({ first: gap?.from ?? revision, last: gap?.to ?? revision });
  }

  #dropOldest(): void {
    while (this.#keptCount > MAX_KEPT_CHANGES && this.#actions.size > 1) {
      this.#oldest ??= this.#actions.values();
      const oldest = this.#oldest.next().value as Action;
      this.#actions.delete(oldest);
      this.#keptCount -= oldest.changes.size;
      this.droppedCount++;
    }
  }
}

function writerOf(observed: ObservedChange, isRestored: boolean): string {
  const { summary, object, phase, lease } = observed;
  if (object === undefined) return lease === 0n ? '' : Writers.leaseHolder;
  if (phase !== undefined) return Writers.deleter;
  if (isRestored || summary.manager === OWN_MANAGER) return Writers.restorer;
  // Helm calls itself `Helm` in its release records, and `helm` in all other objects.
  return summary.manager?.replace(/^Helm$/, 'helm') ?? '';
}

/**
 * Whether nothing tells who made a change. A plain key without a lease names no writer, and neither
 * does the deletion of an object, or a write that only removes fields.
 */
function isAnonymous(writer: string): boolean {
  return writer === '' || writer === Writers.deleter;
}

/**
 * Returns the namespace of an object, or the top-level prefix of a plain key. Cluster-wide objects
 * have no place, and so can join an action in any namespace.
 */
function placeOf({ summary, object }: ObservedChange): string | undefined {
  if (object !== undefined) return namespaceOf(object) || undefined;
  return /^\/?[^/]+\//.exec(keyText(summary.key))?.[0] ?? '';
}

/** Whether a change is the next one of the same writer, in the same place and without a pause. */
function continuesBurst(
  burst: Burst,
  observed: ObservedChange,
  writer: string,
  time: TimeBounds,
): boolean {
  const { action } = burst;
  const { summary, object, record } = observed;
  const place = placeOf(observed);
  if (action.writer !== writer || action.user !== summary.user || record !== undefined)
    return false;
  if (burst.isOfObjects !== (object !== undefined) || burst.lease !== observed.lease) return false;
  if (place !== undefined && burst.place !== undefined && place !== burst.place) return false;
  if (action.changes.has(keyText(summary.key)) || action.changes.size >= MAX_KEPT_CHANGES)
    return false;
  return followsAtOnce(burst, time);
}

/**
 * Whether a deletion is the pruning at the end of a sync. Kubernetes notes no writer for it, so
 * there are only two clues: the action has just stopped using the object, or it is that of a GitOps
 * controller which manages the object.
 */
function isPrunedBy(burst: Burst, observed: ObservedChange, time: TimeBounds): boolean {
  const { summary, object, phase, syncers = [] } = observed;
  const { action, release, place } = burst;
  if (object === undefined || phase !== 'begins' || release !== undefined) return false;
  if (action.changes.has(keyText(summary.key)) || !followsAtOnce(burst, time)) return false;
  if (burst.droppedReferences.has(pathOf(object.resource, object.namespace, object.name)))
    return true;
  return syncers.includes(action.writer) && [undefined, place].includes(placeOf(observed));
}

/**
 * Whether a change belongs to a Helm command. While the status of its release record is pending,
 * the command goes on across pauses of up to {@link HELM_MILLIS}.
 */
function continuesHelm(
  burst: Burst,
  observed: ObservedChange,
  writer: string,
  time: TimeBounds,
): boolean {
  const { action, pendingRecord } = burst;
  const { summary, record, release, isFromHelm } = observed;
  const isRunning = pendingRecord !== undefined && pauseBefore(time, burst) < HELM_MILLIS;
  if (record !== undefined) {
    if (release !== burst.release) return false;
    // The records of one release belong together unless the times prove a pause.
    const isClose = pauseBefore(time, burst) <= PAUSE_MILLIS;
    return record.begins === undefined
      ? isRunning || (isClose && (!action.helm || action.helm.verb === 'uninstall'))
      : isClose && hasOnlyPrunedRecords(action);
  }
  const isHelm = writer === 'helm' || writer === action.writer;
  // The hooks of a release, such as Jobs, do not name the release.
  const isHook =
    release === undefined &&
    (isFromHelm === true || (isHelm && !isAnonymous(writer))) &&
    [undefined, burst.place].includes(placeOf(observed));
  if ((release !== burst.release && !isHook) || !(isHelm || isAnonymous(writer))) return false;
  // If the release record was not seen, as when only one kind is read, the command ends like any
  // other action: at a pause, or when a key changes a second time.
  return (
    isRunning ||
    (!action.helm && followsAtOnce(burst, time) && !action.changes.has(keyText(summary.key)))
  );
}

/**
 * Whether an action has only changed release records so far, and is not yet known as a Helm
 * command. That is how an upgrade may begin: before Helm creates the record of a new version, it
 * deletes the records of the oldest versions.
 */
function hasOnlyPrunedRecords({ helm, changes }: Action): boolean {
  return helm === undefined && [...changes.values()].every(({ isRecord }) => isRecord);
}

/**
 * Whether times show that a change came right after the latest one of an action. Revisions cannot:
 * days may lie between two neighbours. Nor can a user's name, which programs and people share.
 * Estimates do for objects, whose namespace and field manager say more than a plain key's prefix.
 */
function followsAtOnce(burst: Burst, time: TimeBounds): boolean {
  const { end, isOfObjects } = burst;
  if (pauseBefore(time, burst) > PAUSE_MILLIS) return false;
  if (!isOfObjects) return isExact(time) && isExact(end);
  return (time.notAfter ?? Infinity) - (end.notBefore ?? 0) <= VAGUE_MILLIS;
}

/** Returns the least time, in ms, that has passed since the latest change of an action. */
function pauseBefore({ notBefore = 0 }: TimeBounds, { end }: Burst): number {
  return notBefore - (end.notAfter ?? Infinity);
}

function effectOf({ summary, phase }: ObservedChange): ActionChange['effect'] {
  return phase !== undefined && summary.action !== 'deleted' ? 'deleting' : summary.action;
}

function changeOf(observed: ObservedChange, keepsFields: boolean): ActionChange {
  const { summary, object, record, phase } = observed;
  const all = phase === undefined ? summary.fields : [];
  const fields = all.slice(0, keepsFields ? KEPT.fields : 0).map(shortened);
  return {
    // The key is copied, because as a slice of a large response it would keep all of that in
    // memory.
    key: Buffer.from(summary.key),
    object,
    effect: effectOf(observed),
    first: summary.gap?.from ?? summary.revision,
    last: summary.gap?.to ?? summary.revision,
    earlierLease: observed.earlierLease,
    isRecord: record !== undefined,
    // A text that was cut out of a value would keep the whole value in memory.
    fields: structuredClone(fields),
    moreFields: summary.moreFields + all.length - fields.length,
    facts: keepsFields ? summary.facts : undefined,
  };
}

/** Cuts long values down to the place where they begin to differ. */
function shortened(field: ChangeSummary['fields'][number]): ChangeSummary['fields'][number] {
  const { path, before, after } = field;
  if (Math.max(before?.length ?? 0, after?.length ?? 0) <= KEPT.characters) return field;
  let shared = 0;
  while (shared < (before?.length ?? 0) && before?.[shared] === after?.[shared]) shared++;
  const from = Math.max(0, shared - KEPT.sharedCharacters);
  const cut = (text: string | undefined) =>
    text &&
    `${from > 0 ? '...' : ''}${text.slice(from, from + KEPT.characters)}${from + KEPT.characters < text.length ? '...' : ''}`;
  return { path, before: cut(before), after: cut(after) };
}
