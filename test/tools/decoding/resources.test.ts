import { expect, it } from 'vitest';
import { SCHEMA } from '../../../src/tools/decoding/gen/schema.js';
import { ObjectSelector } from '../../../src/tools/decoding/object-selector.js';
import { BUILT_IN_RESOURCES, KindName } from '../../../src/tools/decoding/resources.js';

/** Scripts and old backups depend on these names, also when Kubernetes drops a resource. */
const RELEASED_NAMES = `configmaps cm endpoints ep events ev limitranges limits namespaces ns
  nodes no persistentvolumes pv persistentvolumeclaims pvc pods po podtemplates
  replicationcontrollers rc resourcequotas quota secrets services svc serviceaccounts sa
  mutatingadmissionpolicies mutatingadmissionpolicybindings mutatingwebhookconfigurations
  validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations
  customresourcedefinitions crd crds apiservices controllerrevisions daemonsets ds deployments
  deploy replicasets rs statefulsets sts horizontalpodautoscalers hpa cronjobs cj jobs
  certificatesigningrequests csr clustertrustbundles podcertificaterequests leases
  leasecandidates endpointslices flowschemas prioritylevelconfigurations storageversions
  evictions evictionrequests ipaddresses ip ingresses ing ingressclasses networkpolicies netpol
  servicecidrs runtimeclasses poddisruptionbudgets pdb podsecuritypolicies psp clusterroles
  clusterrolebindings roles rolebindings deviceclasses devicetaintrules resourceclaims
  resourceclaimtemplates resourcepoolstatusrequests resourceslices compositepodgroups podgroups
  priorityclasses pc workloads csidrivers csinodes csistoragecapacities storageclasses sc
  volumeattachments volumeattributesclasses vac storageversionmigrations`;

function selectorOf(kind: string): ObjectSelector {
  return new ObjectSelector(
    { kinds: [kind], namespaces: [], names: [], registryPrefix: undefined },
    '/registry/',
  );
}

it('keeps every name that a release has known', () => {
  expect(RELEASED_NAMES.split(/\s+/).filter((name) => !new KindName(name).builtIn)).toEqual([]);
});

it('has a schema for each resource, except those of other modules or older releases', () => {
  const lacking = BUILT_IN_RESOURCES.filter(
    ({ group, kind }) => !new RegExp(`^=${group}/?v\\w+ ${kind} `, 'm').test(SCHEMA),
  );
  expect(lacking.map(({ kind }) => kind)).toEqual([
    'CustomResourceDefinition',
    'APIService',
    'PodSecurityPolicy',
  ]);
});

it.each([
  ['no', 'minions/a', true],
  ['ing', 'ingress/shop/a', true],
  ['psp', 'podsecuritypolicy/a', true],
  ['crd', 'apiextensions.k8s.io/customresourcedefinitions/a', true],
  ['services', 'services/specs/shop/a', true],
  ['services', 'serving.knative.dev/services/shop/a', false],
  ['workloads', 'workloads/shop/a', true],
  ['workloads', 'kueue.x-k8s.io/workloads/shop/a', true],
  ['PodGroup', 'scheduling.volcano.sh/podgroups/shop/a', true],
  ['workloads.scheduling.k8s.io', 'workloads/shop/a', true],
  ['workloads.scheduling.k8s.io', 'kueue.x-k8s.io/workloads/shop/a', false],
])('the kind %s selects %s: %s', (kind, key, isSelected) => {
  expect(selectorOf(kind).matches(Buffer.from(`/registry/${key}`))).toBe(isSelected);
  expect(selectorOf(kind).unknownKinds([])).toEqual([]);
});
