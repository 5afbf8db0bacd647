import { DEFINITIONS_DIRECTORY } from '../../decoding/definitions.js';
import { addTo } from './object-set.js';
import { CLAIMS, NAMESPACES, PODS, SERVICES, type StoredObject, VOLUMES } from './stored-object.js';

/** Stand for the directories that are not listed, and for values that are not decrypted. */
const OTHERS = '*';
const HIDDEN = '?';
/** Each directory comes before those whose objects refer to it. */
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
    // Any of the objects above may be their owner.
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
 * Orders the objects; see DESIGN.md for the reasons.
 * @param predecessorsOf returns those of `objects` that must not be written after the given one
 */
export function writeOrder(
  objects: readonly StoredObject[],
  predecessorsOf: (object: StoredObject) => readonly StoredObject[],
): WriteOrder {
  const successors = new Map<StoredObject, StoredObject[]>();
  const waiting = new Map<StoredObject, number>();
  /** The objects that must wait for the step after the present one. */
  const deferred = new Set<StoredObject>();
  const namespaces: StoredObject[] = [];
  let next: StoredObject[] = [];
  for (const object of objects) {
    const predecessors = new Set(predecessorsOf(object));
    for (const predecessor of predecessors) addTo(successors, predecessor, object);
    if (predecessors.size > 0) waiting.set(object, predecessors.size);
    else (object.directory === NAMESPACES ? namespaces : next).push(object);
  }

  const familyOf = (first: StoredObject): Family => {
    const family = [first];
    for (const object of family) {
      for (const successor of byRank(successors.get(object) ?? [])) {
        if (needsPause(object, successor)) deferred.add(successor);
        const left = (waiting.get(successor) ?? 0) - 1;
        waiting.set(successor, left);
        if (left > 0) continue;
        waiting.delete(successor);
        if (successor.directory === NAMESPACES) namespaces.push(successor);
        else (deferred.has(successor) ? next : family).push(successor);
      }
    }
    return family;
  };

  const steps: Step[] = [];
  while (next.length + namespaces.length > 0) {
    const definitions = next.filter(isDefinition);
    const ready = [definitions, next].find(({ length }) => length > 0) ?? namespaces.splice(0);
    next = ready === definitions ? next.filter((object) => !isDefinition(object)) : [];
    deferred.clear();
    steps.push(byRank(ready).map(familyOf));
  }
  return { steps, cyclic: [...waiting.keys()] };
}

/**
 * An API server needs a moment to serve a definition. The garbage collector, if it sees a
 * dependent first, examines the owner, and deletes it if it remembers the owner's owner as gone.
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
