import type { KeyText } from '../../../base/bytes.js';
import type { TimeBounds } from '../../../base/time-span.js';
import type { ObjectName } from '../../decoding/object-name.js';
import type { ChangeSummary } from '../../read/describe-change.js';
import type { RevisionSpan } from '../../sources/source.js';
import type { RevisionRun } from '../touched-keys.js';

/** What an action has done to one key, in one revision or in several. */
export interface ActionChange extends Pick<ChangeSummary, 'key' | 'fields' | 'moreFields'> {
  /** Undefined for a plain key. */
  readonly object: ObjectName | undefined;
  /** `deleting`: the object is marked, and waits for its finalizers. */
  effect: 'created' | 'changed' | 'deleting' | 'deleted';
  readonly first: number;
  last: number;
  /** Whether it is one of the records in which Helm keeps a release. */
  readonly isRecord: boolean;
}

/** A run of Helm, as the record that it writes first tells it. */
export interface HelmRun {
  readonly release: string;
  /** Undefined if the record is not decrypted. */
  readonly verb: 'install' | 'upgrade' | 'rollback' | 'uninstall' | undefined;
  /** The revision of the release that it creates or removes. */
  readonly version: number;
}

/** Changes that belong together. That is a guess, so only its revisions ever decide what is written. */
export interface Action {
  /** A field manager, or one of {@link Writers}. Empty if it is not known. */
  readonly writer: string;
  /** The user of etcd, which only a log tells. */
  readonly user: string | undefined;
  helm: HelmRun | undefined;
  /** When it began. An estimate also covers its later changes. */
  time: TimeBounds;
  /** Its revisions. A run also spans what Kubernetes did in between, which `revert` leaves alone. */
  readonly runs: RevisionRun[];
  readonly changes: Map<KeyText, ActionChange>;
  /** Set for the net difference of one key across a gap in the history. */
  readonly gap: RevisionSpan | undefined;
}

/** Writers that have no field manager. */
export const Writers = {
  /** Kubernetes notes no manager for a deletion. */
  deleter: '(deletion)',
  /** Objects that are older than their keys, or that this program has changed. */
  restorer: '(restore)',
  /** Keys with a lease, such as locks, which programs create and leases delete. */
  leaseHolder: '(lease)',
} as const;

export function firstRevisionOf({ runs }: Action): number {
  return runs[0]?.first ?? 0;
}

export function lastRevisionOf({ runs }: Action): number {
  return runs.at(-1)?.last ?? 0;
}

export function isDeletion({ effect }: ActionChange): boolean {
  return effect === 'deleted' || effect === 'deleting';
}

/** Returns the changes that people want to see. The title says what Helm's records say. */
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
  if (helm !== undefined) {
    const { release, verb = '', version } = helm;
    const isFromEarlier = version > 1 && verb !== 'uninstall';
    const versions = isFromEarlier ? `(${version - 1} to ${version})` : '';
    return ['helm', verb, release, versions].filter(Boolean).join(' ');
  }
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
