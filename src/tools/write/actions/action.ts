import type { KeyText } from '../../../base/bytes.js';
import type { TimeBounds } from '../../../base/time-span.js';
import type { ObjectName } from '../../decoding/object-name.js';
import type { ChangeSummary } from '../../read/describe-change.js';
import type { RevisionSpan } from '../../sources/source.js';
import type { RevisionRun } from '../touched-keys.js';

/*
 * An action is what somebody did at once, such as a `kubectl apply`, a `helm upgrade` or a script
 * that deletes ten keys. etcd records only single revisions, so `action-grouper.ts` has to guess
 * which of them belong together. This file has the types of the result, and the title under which
 * an action is shown.
 */

/** What an action has done to one key, in one revision or in several. */
export interface ActionChange extends Pick<ChangeSummary, 'key' | 'fields' | 'moreFields'> {
  /** Those of its last change. Like the fields, they are kept only for an action's first keys. */
  facts: ChangeSummary['facts'] | undefined;
  /** Undefined for a plain key. */
  readonly object: ObjectName | undefined;
  /** `deleting`: the object is marked for deletion, and waits for its finalizers. */
  effect: 'created' | 'changed' | 'deleting' | 'deleted';
  /** The first and the last revision in which the action has changed the key. */
  readonly first: number;
  last: number;
  /** The key's lease before the action, or 0. `ended` if a log shows that its end was the cause. */
  readonly earlierLease: bigint | 'ended';
  /** Whether the key is a release record: a Secret in which Helm keeps one version of a release. */
  readonly isRecord: boolean;
}

/**
 * One Helm command. It is recognized from the release record, which Helm writes before the objects
 * of the release.
 */
export interface HelmRun {
  readonly release: string;
  /** Undefined if the release record is encrypted, so that its status cannot be read. */
  readonly verb: 'install' | 'upgrade' | 'rollback' | 'uninstall' | undefined;
  /**
   * The version of the release that the command creates or removes, which Helm calls a revision.
   */
  readonly version: number;
}

/**
 * Changes that seem to belong together. The grouping is a guess, so no write depends on it: an
 * action is taken back by passing its revisions to `revert`.
 */
export interface Action {
  /**
   * The program that Kubernetes has noted as the field manager, such as `kubectl-set`, or one of
   * {@link Writers}. Empty if it is not known.
   */
  readonly writer: string;
  /** The etcd user who sent the requests. Only a write-ahead log has that. */
  readonly user: string | undefined;
  helm: HelmRun | undefined;
  /** Whether only their times join some of its revisions, so that two writers may have made them. */
  isJoinedByTime: boolean;
  /** When the action began. If that is only estimated, the bounds also cover its later changes. */
  time: TimeBounds;
  /**
   * The revisions of the action. To keep the list short, a run may include routine changes of
   * Kubernetes that lie in between, because `revert` leaves those alone anyway.
   */
  readonly runs: RevisionRun[];
  readonly changes: Map<KeyText, ActionChange>;
  /**
   * Set if the changes lie in a gap of the history. The action then has just one key, with the
   * difference between the states before and after the gap.
   */
  readonly gap: RevisionSpan | undefined;
}

/** Stand-ins for the writer of changes that have no field manager to go by. */
export const Writers = {
  /** Kubernetes notes no manager for a deletion. */
  deleter: '(deletion)',
  /**
   * For objects that etcdkit has changed through the API server, and for restored objects. A
   * restored object is recognized by its timestamps, which are older than the write.
   */
  restorer: '(restore)',
  /**
   * For keys with a lease, such as locks. They come and go all the time, and are kept apart from
   * what people do.
   */
  leaseHolder: '(lease)',
} as const;

/** Is said beside the command that takes back an action with `isJoinedByTime`. */
export const JOINED_BY_TIME_NOTE =
  'this covers several revisions whose writer is unknown; only time links them';

export function firstRevisionOf({ runs }: Action): number {
  return runs[0]?.first ?? 0;
}

export function lastRevisionOf({ runs }: Action): number {
  return runs.at(-1)?.last ?? 0;
}

export function isDeletion({ effect }: ActionChange): boolean {
  return effect === 'deleted' || effect === 'deleting';
}

/**
 * Returns the changes that are listed below the title. Helm's release records are left out if there
 * are other changes, because the title already names the release and its version.
 */
export function shownChanges({ changes }: Action): ActionChange[] {
  const all = [...changes.values()];
  const others = all.filter(({ isRecord }) => !isRecord);
  return others.length > 0 ? others : all;
}

/** Returns revisions as `--rev` takes them. */
export function runsText(runs: readonly RevisionRun[]): string {
  return runs.map(({ first, last }) => (first === last ? first : `${first}..${last}`)).join();
}

/** Returns what somebody did, in the words that they would use. The text is not escaped. */
export function titleOf({ writer, helm, changes, gap }: Action): string {
  if (gap !== undefined) return 'net difference across a gap';
  if (helm !== undefined) return helmTitle(helm);
  const all = [...changes.values()];
  if (writer === Writers.restorer) return 'restore';
  if (writer === 'kubectl-client-side-apply') return 'kubectl apply';
  const isScaling = ({ object, fields }: ActionChange) =>
    object !== undefined && fields.length === 1 && fields[0]?.path === 'spec.replicas';
  if ((writer === 'kubectl' || writer === '') && all.every(isScaling))
    return `${writer} scale`.trim();
  if (writer.startsWith('kubectl-')) return writer.replace('-', ' ');
  if (writer !== '' && writer !== Writers.deleter && writer !== Writers.leaseHolder) return writer;
  if (all.every(isDeletion)) return 'delete';
  if (all.some(({ object }) => object !== undefined)) return 'update';
  return all.some(isDeletion) ? 'put and delete' : 'put';
}

/** Returns a title such as `helm upgrade web (7 to 8)`. */
function helmTitle({ release, verb, version }: HelmRun): string {
  const isFromEarlier = version > 1 && verb !== 'uninstall';
  const versions = isFromEarlier ? `(${version - 1} to ${version})` : '';
  return ['helm', verb, release, versions].filter(Boolean).join(' ');
}
