import type { PlainObject } from '../../../base/plain-value.js';
import { recordedRelease } from '../../decoding/content-match.js';
import { renewedWriter } from '../../decoding/field-managers.js';
import { listAt, textAt, valueAt } from '../../decoding/object-fields.js';
import { type ObjectName, objectNameOf } from '../../decoding/object-name.js';
import { AUTOSCALING, deletionPhase } from '../../decoding/routine-changes.js';
import { referencesOf } from '../../kubernetes/objects/stored-object.js';
import type { Autoscalers } from '../../read/autoscalers.js';
import {
  type ChangeSummary,
  type DescribeOptions,
  decodedSides,
  describeChange,
} from '../../read/describe-change.js';
import type { OriginalChange } from '../../sources/change-origins.js';
import type { ActionChange, HelmRun } from './action.js';

/*
 * Decodes one change, and collects the clues by which `action-grouper.ts` decides to which action
 * it belongs: its writer and time, the Helm release of the object, and the objects whose deletion
 * would delete this one too.
 */

/** Maps the status that Helm gives its release record at the start of a command to that command. */
const HELM_VERBS: ReadonlyMap<string, HelmRun['verb']> = new Map([
  ['pending-install', 'install'],
  ['pending-upgrade', 'upgrade'],
  ['pending-rollback', 'rollback'],
  ['uninstalling', 'uninstall'],
]);

/** The field managers of Flux and Argo CD. */
const SYNCERS: ReadonlySet<string> = new Set(['kustomize-controller', 'argocd-controller']);

/** A change with its clues. */
export interface ObservedChange {
  readonly summary: ChangeSummary;
  /** The lease of the key after the change, or else before it; 0 if it has none. */
  readonly lease: bigint;
  readonly earlierLease: ActionChange['earlierLease'];
  /** This and the following fields are set only for a Kubernetes object. */
  readonly object?: ObjectName | undefined;
  /** Whether the change begins or continues a deletion; undefined if it does neither. */
  readonly phase?: ReturnType<typeof deletionPhase>;
  /** The time that the API server has noted for this change, in ms. It has whole seconds. */
  readonly stamp?: number | undefined;
  readonly uid?: string | undefined;
  /**
   * For a namespace or a CustomResourceDefinition: a name such as `namespace/shop`, which the
   * objects in it have among their `parents`.
   */
  readonly container?: string | undefined;
  /**
   * The objects whose deletion deletes this one too: the UIDs of its owners and of a volume's
   * claim, and the `container` names of its namespace and its definition.
   */
  readonly parents?: readonly string[];
  /** `NAMESPACE/NAME` of the Helm release to which the object belongs. */
  readonly release?: string | undefined;
  /**
   * Set if the object is a release record: a Secret in which Helm keeps one version of a release.
   */
  readonly record?: ReleaseRecord | undefined;
  /**
   * Whether Helm is among the field managers. A Helm hook, such as a Job that runs before an
   * upgrade, lacks the annotations that name its release, and can be recognized only by this.
   */
  readonly isFromHelm?: boolean;
  /** The field managers of the object that are GitOps controllers, and so may prune it. */
  readonly syncers?: readonly string[];
  /** The paths of the objects that this one referred to before the change, and no longer does. */
  readonly droppedReferences?: readonly string[];
}

interface ReleaseRecord {
  /** The run of Helm that begins with this change, if one does. */
  readonly begins: HelmRun | undefined;
  /** Whether the record says that Helm is still at work. */
  readonly isPending: boolean;
}

export async function observe(
  change: OriginalChange,
  options: DescribeOptions,
  autoscalers: Autoscalers,
): Promise<ObservedChange> {
  const sides = decodedSides(change, options.decoding);
  const [before, after] = [sides.before?.object, sides.after?.object];
  let summary = describeChange(change, options, sides);
  if (!summary.routine && (await autoscalers.haveMade(change, before, after)))
    summary = { ...summary, routine: AUTOSCALING };
  // If the earlier value is unknown, nothing suggests that the lease has changed.
  const previousLease =
    summary.action === 'created' ? 0n : (change.previous ?? change.keyValue).lease;
  const lease = change.keyValue.lease || previousLease;
  const earlierLease = change.origin?.endedLease === undefined ? previousLease : 'ended';
  const last = sides.after ?? sides.before;
  const object = objectNameOf(summary.key, last);
  if (last === undefined || object === undefined) return { summary, lease, earlierLease };
  const at = (...path: string[]) => textAt(last.object, 'metadata', ...path);
  const phase = deletionPhase(before, after);
  const recorded = recordedRelease(summary.key);
  const note = (field: string) => at('annotations', `meta.helm.sh/release-${field}`);
  const { name, namespace } = recorded ?? { name: note('name'), namespace: note('namespace') };
  const managers = listAt(last.object, 'metadata', 'managedFields');
  const isReclaimed = textAt(last.object, 'spec', 'persistentVolumeReclaimPolicy') === 'Delete';
  const isContainer = object.kind === 'namespace' || object.kind === 'customresourcedefinition';
  return {
    summary,
    lease,
    earlierLease,
    object,
    phase,
    stamp: after && stampOf(before, after, summary.action === 'created', phase === 'begins'),
    uid: at('uid'),
    container: isContainer ? `${object.kind}/${object.name}` : undefined,
    parents: [
      ...listAt(last.object, 'metadata', 'ownerReferences').map((one) => textAt(one, 'uid')),
      isReclaimed && textAt(last.object, 'spec', 'claimRef', 'uid'),
      `namespace/${object.namespace}`,
      `customresourcedefinition/${object.resource}`,
    ].filter(isText),
    release: name && `${namespace}/${name}`,
    record: recorded && recordOf(recorded.name, summary, before, after),
    isFromHelm: managers.some((entry) => textAt(entry, 'manager') === 'helm'),
    syncers: managers
      .map((entry) => textAt(entry, 'manager') ?? '')
      .filter((manager) => SYNCERS.has(manager)),
    droppedReferences:
      before && after && !summary.routine ? droppedReferences(before, after, object.namespace) : [],
  };
}

function droppedReferences(before: PlainObject, after: PlainObject, namespace: string): string[] {
  const earlier = referencesOf(before, namespace);
  const remaining = earlier.length === 0 ? [] : referencesOf(after, namespace);
  return earlier.filter((path) => !remaining.includes(path));
}

function recordOf(
  release: string,
  { key, action }: ChangeSummary,
  before: PlainObject | undefined,
  after: PlainObject | undefined,
): ReleaseRecord {
  const statusOf = (record: typeof before) => textAt(record, 'metadata', 'labels', 'status');
  const verb = HELM_VERBS.get(statusOf(after) ?? '');
  // The status of an encrypted record is hidden, but Helm creates each one as pending.
  const isPending = verb !== undefined || (action === 'created' && statusOf(after) === undefined);
  const isNew = action === 'created' || statusOf(before) !== statusOf(after);
  const version = Number(/\d+$/.exec(key.toString())?.[0]);
  return { begins: isPending && isNew ? { release, verb, version } : undefined, isPending };
}

/** Returns the time that the API server has noted for a change, in ms, if it has noted one. */
function stampOf(
  before: PlainObject | undefined,
  after: PlainObject,
  isCreation: boolean,
  isMark: boolean,
): number | undefined {
  const timeAt = (name: string) => Date.parse(textAt(after, 'metadata', name) ?? '');
  // `deletionTimestamp` is the end of the grace period, and not the time of the request.
  const graceSeconds = Number(valueAt(after, 'metadata', 'deletionGracePeriodSeconds') ?? 0);
  if (isMark) return timeAt('deletionTimestamp') - 1000 * graceSeconds || undefined;
  if (isCreation) return timeAt('creationTimestamp') || undefined;
  return (before && renewedWriter(before, after)?.millis) || undefined;
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}
