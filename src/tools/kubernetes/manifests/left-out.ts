import type { PlainObject } from '../../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from '../../decoding/object-fields.js';
import type { ObjectKey } from '../../decoding/object-key.js';

/*
 * The rules for which objects `manifests` leaves out. Applying them to another cluster would be
 * useless or harmful: that cluster makes its own, their owners make them again, or they are
 * finished Jobs that would run once more. `manifest-writer.ts` applies the rules.
 */

/** Why a selected object gets no manifest. */
export type OmissionReason = 'automatic' | 'owned' | 'finished' | 'secret';

/** The resources whose objects only describe the present state of one cluster. */
const TRANSIENT_RESOURCES = new Set([
  'certificatesigningrequests',
  'csinodes',
  'csistoragecapacities',
  'events',
  'ipaddresses',
  'leasecandidates',
  'leases',
  'nodes',
  'podcertificaterequests',
  'resourceslices',
  'storageversions',
  'volumeattachments',
]);

/** The resources whose objects a controller makes again from their owner. */
const OWNED_RESOURCES = new Set([
  'controllerrevisions',
  'endpointslices',
  'jobs',
  'pods',
  'replicasets',
  'resourceclaims',
]);

/** Objects that every cluster makes for itself, as `RESOURCE/NAMESPACE/NAME`. */
const AUTOMATIC_OBJECTS = new Set([
  'configmaps/kube-system/extension-apiserver-authentication',
  'configmaps/kube-system/kube-apiserver-legacy-service-account-token-tracking',
  'endpoints/default/kubernetes',
  'endpointslices/default/kubernetes',
  'priorityclasses//system-cluster-critical',
  'priorityclasses//system-node-critical',
  'servicecidrs//kubernetes',
  'services/default/kubernetes',
]);

export function isTransient(resource: string): boolean {
  return TRANSIENT_RESOURCES.has(resource);
}

/** Returns whether every cluster makes this object for itself. */
export function isAutomatic(
  { resource, namespace, name }: ObjectKey,
  object: PlainObject,
): boolean {
  const labels = objectAt(object, 'metadata', 'labels');
  const annotations = objectAt(object, 'metadata', 'annotations');
  if (
    AUTOMATIC_OBJECTS.has(`${resource}/${namespace}/${name}`) ||
    labels['kubernetes.io/bootstrapping'] === 'rbac-defaults' ||
    labels['kube-aggregator.kubernetes.io/automanaged'] !== undefined ||
    annotations['apf.kubernetes.io/autoupdate-spec'] === 'true'
  ) {
    return true;
  }
  switch (resource) {
    case 'configmaps':
      return name === 'kube-root-ca.crt';
    case 'endpointslices':
      return /^endpointslice(mirroring)?-controller\.k8s\.io$/.test(
        textAt(labels, 'endpointslice.kubernetes.io/managed-by') ?? '',
      );
    case 'pods':
      return annotations['kubernetes.io/config.mirror'] !== undefined;
    case 'serviceaccounts':
      return (
        name === 'default' &&
        Object.keys({ ...labels, ...annotations }).length === 0 &&
        object.imagePullSecrets === undefined &&
        object.automountServiceAccountToken === undefined
      );
    default:
      return false;
  }
}

/** Returns whether a Job or a Pod has ended. Applied again, it would do its work once more. */
export function isFinished(resource: string, object: PlainObject): boolean {
  if (resource === 'pods')
    return /^(Succeeded|Failed)$/.test(textAt(object, 'status', 'phase') ?? '');
  return (
    resource === 'jobs' &&
    listAt(object, 'status', 'conditions').some(
      (each) =>
        /^(Complete|Failed)$/.test(textAt(each, 'type') ?? '') &&
        valueAt(each, 'status') === 'True',
    )
  );
}

/** Returns the UID of the owner that would make this object again. */
export function makerOf(resource: string, object: PlainObject): string | undefined {
  if (!OWNED_RESOURCES.has(resource)) return undefined;
  const owners = listAt(object, 'metadata', 'ownerReferences');
  return textAt(
    owners.find((owner) => valueAt(owner, 'controller') === true),
    'uid',
  );
}

/**
 * Returns the objects that own themselves, directly or through others. If each were left out in
 * favour of its owner, none of them would be written.
 * @param owners maps the UID of each object to that of its owner
 */
export function ownerCycles(owners: ReadonlyMap<string, string>): Set<string> {
  const inCycle = new Set<string>();
  const visited = new Set<string>();
  for (const first of owners.keys()) {
    const path: string[] = [];
    let uid: string | undefined = first;
    for (; uid !== undefined && !visited.has(uid); uid = owners.get(uid)) {
      visited.add(uid);
      path.push(uid);
    }
    const start = uid === undefined ? -1 : path.indexOf(uid);
    if (start >= 0) for (const member of path.slice(start)) inCycle.add(member);
  }
  return inCycle;
}
