import { addTo } from '../../../base/maps.js';
import { DEFINITIONS_DIRECTORY } from '../../decoding/definitions.js';
import { CLAIMS, NAMESPACES, PODS, SERVICES, type StoredObject, VOLUMES } from './stored-object.js';

/*
 * Orders the writes of a restore into steps, between which the writer pauses. The controllers keep
 * running during a restore, and a wrong order makes them delete the restored objects or create
 * substitutes. The section "The order" of DESIGN.md gives the reason for each rule.
 */

/** In {@link RANKS}, the place of all directories that are not listed. */
const OTHERS = '*';
/** In {@link RANKS}, the place of values that are not decrypted. */
const HIDDEN = '?';
/** The order within a step. Each directory comes before those whose objects refer to it. */
const RANKS = new Map(
  [
    DEFINITIONS_DIRECTORY,
    'minions',
    'priorityclasses',
    'runtimeclasses',
    'storageclasses',
    'ingressclasses',
    'clusterroles',
    'serviceaccounts',
    'roles',
    'clusterrolebindings',
    'rolebindings',
    'secrets',
    'configmaps',
    'limitranges',
    'resourcequotas',
    'networkpolicies',
    VOLUMES,
    CLAIMS,
    SERVICES,
    'services/endpoints',
    OTHERS,
    'controllerrevisions',
    'cronjobs',
    'daemonsets',
    'deployments',
    'statefulsets',
    'replicasets',
    'controllers',
    'jobs',
    // The owners of a value that is not decrypted are unknown, and may be any of the above.
    HIDDEN,
    PODS,
    'horizontalpodautoscalers',
    'poddisruptionbudgets',
    'ingress',
    'apiregistration.k8s.io/apiservices',
    'mutatingwebhookconfigurations',
    'validatingwebhookconfigurations',
  ].map((directory, rank) => [directory, rank]),
);

/**
 * An object, followed by dependents that are written with it or right after it, before its
 * controller can create others under their names.
 */
export type Family = readonly StoredObject[];

/** What is written without a pause. The control plane must see a step before the next begins. */
export type Step = readonly Family[];

export interface WriteOrder {
  readonly steps: readonly Step[];
  /** The objects that are in a cycle, or that depend on one. */
  readonly cyclic: readonly StoredObject[];
}

/**
 * Sorts the objects topologically. CustomResourceDefinitions come first. Namespaces come last,
 * because controllers cannot create substitutes in a namespace that does not exist yet.
 * @param predecessorsOf returns those of `objects` that must not be written after the given one
 */
export function writeOrder(
  objects: readonly StoredObject[],
  predecessorsOf: (object: StoredObject) => readonly StoredObject[],
): WriteOrder {
  const successors = new Map<StoredObject, StoredObject[]>();
  /** For each object that is not ready, the number of its predecessors that have no place yet. */
  const waiting = new Map<StoredObject, number>();
  /** The objects that need a pause after a predecessor in the step that is being built. */
  const deferred = new Set<StoredObject>();
  /** The Namespaces that are ready. They are held back until nothing else is. */
  const namespaces: StoredObject[] = [];
  /** The other objects that are ready for the next step. */
  let next: StoredObject[] = [];
  for (const object of objects) {
    const predecessors = new Set(predecessorsOf(object));
    for (const predecessor of predecessors) addTo(successors, predecessor, object);
    if (predecessors.size > 0) waiting.set(object, predecessors.size);
    else if (object.directory === NAMESPACES) namespaces.push(object);
    else next.push(object);
  }

  /** Counts one more predecessor of an object as placed, and returns whether it was the last. */
  const becomesReady = (object: StoredObject): boolean => {
    const left = (waiting.get(object) ?? 0) - 1;
    if (left > 0) waiting.set(object, left);
    else waiting.delete(object);
    return left <= 0;
  };

  /**
   * Returns an object with the successors that can follow without a pause, and queues the others.
   */
  const familyOf = (first: StoredObject): Family => {
    const family = [first];
    for (const object of family) {
      for (const successor of byRank(successors.get(object) ?? [])) {
        if (needsPause(object, successor)) deferred.add(successor);
        if (!becomesReady(successor)) continue;
        if (successor.directory === NAMESPACES) namespaces.push(successor);
        else if (deferred.has(successor)) next.push(successor);
        else family.push(successor);
      }
    }
    return family;
  };

  /** Removes from the queues the objects that begin the families of the next step. */
  const takeReady = (): StoredObject[] => {
    if (next.length === 0) return namespaces.splice(0);
    const definitions = next.filter(isDefinition);
    if (definitions.length === 0) return next.splice(0);
    next = next.filter((object) => !isDefinition(object));
    return definitions;
  };

  const steps: Step[] = [];
  while (next.length + namespaces.length > 0) {
    deferred.clear();
    steps.push(byRank(takeReady()).map(familyOf));
  }
  return { steps, cyclic: [...waiting.keys()] };
}

/**
 * Whether the control plane must have seen `predecessor` before `successor` is written:
 * - An API server needs a moment until it serves the kind of a new CustomResourceDefinition.
 * - The garbage collector remembers the UIDs of deleted owners. If it sees a restored pod before
 *   the pod's ReplicaSet, it looks the ReplicaSet up, takes its Deployment for still deleted, and
 *   deletes the ReplicaSet. The same holds for every owner that has an owner itself.
 *
 * A PersistentVolume never waits, because it must be written directly after its claim.
 */
function needsPause(predecessor: StoredObject, successor: StoredObject): boolean {
  if (isDefinition(predecessor)) return true;
  return predecessor.owners.length > 0 && successor.directory !== VOLUMES;
}

function isDefinition({ directory }: StoredObject): boolean {
  return directory === DEFINITIONS_DIRECTORY;
}

function byRank(objects: readonly StoredObject[]): StoredObject[] {
  const rankOf = ({ directory, hiddenBy }: StoredObject): number =>
    RANKS.get(hiddenBy === undefined ? directory : HIDDEN) ?? RANKS.get(OTHERS) ?? 0;
  return objects.toSorted(
    (a, b) => rankOf(a) - rankOf(b) || Number(a.isScaledDown) - Number(b.isScaledDown),
  );
}
