import { posix } from 'node:path';
import { listText } from '../../base/list-text.js';
import { groupedBy } from '../../base/maps.js';
import type { FileTree } from '../../base/platform/files/file-tree.js';
import { type CertificateDates, certificateDates } from './certificate-dates.js';
import { emptiedFiles } from './emptied-files.js';
import type { Need } from './needs/need.js';
import { type NodeNeeds, programNamed } from './needs/node-needs.js';
import { OWN_UNITS } from './needs/services.js';

/* Judges whether a node would start from a copy of its files. */

const LOOPBACK = /^(127\.|\[::1\]$|localhost$)/;
const ETCD_SETTING = /listen[-_]client[-_]urls/i;
const SCRIPT_OR_CONTAINER = /^#!|\bimage"?:|\b(docker|podman|nerdctl) /;
/** kubeadm writes each of these files, beside the manifests, only on a node with that program. */
const TRACES = [
  ['kube-apiserver', 'pki/apiserver.key', 'fatal'],
  ['kube-controller-manager', 'controller-manager.conf', 'notable'],
  ['kube-scheduler', 'scheduler.conf', 'notable'],
] as const;

export interface Readiness extends CertificateDates {
  /** Why the node would not start, apart from its certificates. */
  readonly failures: readonly string[];
  /** What may keep a program from working, but could not be checked. */
  readonly unchecked: readonly string[];
  /** The paths that these two name, and that `--include` would add. */
  readonly missing: readonly string[];
}

export function wouldStart({ failures, expired }: Readiness): boolean {
  return failures.length === 0 && !expired.some(({ isFatal }) => isFatal);
}

/** @param isElsewhere whether the machine has a path that the copy lacks */
export function readinessOf(
  tree: FileTree,
  node: NodeNeeds,
  nowMillis: number,
  isElsewhere: (path: string) => boolean = () => false,
): Readiness {
  const etcd = etcdLack(tree, node);
  const lacking = [
    ...node.needs,
    ...absentPods(tree, node),
    ...(etcd.need ? [etcd.need] : []),
  ].filter(({ path, lack }) => lack !== 'harmless' && !tree.has(path) && !isElsewhere(path));
  const fatal = distinct(lacking.filter(({ lack }) => lack === 'fatal'));
  const others = distinct(lacking.filter(({ path }) => !fatal.some((each) => each.path === path)));
  const volumes = others.filter(({ extent }) => extent === 'file');
  return {
    failures: [
      ...node.faults,
      ...node.refusals,
      ...sentences(fatal, 'needs', ''),
      ...emptiedFiles(tree, node).map((path) => `${path} is empty`),
    ],
    unchecked: [
      ...sentences(
        others.filter((need) => !volumes.includes(need)),
        'may need',
        ', which the backup lacks',
      ),
      ...sentences(volumes, 'can write to', ', which is left out as data'),
      ...node.gaps,
      ...(etcd.gap ? [etcd.gap] : []),
      ...unknownServices(tree, node),
    ],
    missing: [...fatal, ...others].map(({ path }) => path),
    ...certificateDates(tree, node, nowMillis),
  };
}

function distinct(needs: readonly Need[]): Need[] {
  return [...groupedBy(needs, ({ path }) => path).values()].map(([first]) => first);
}

function sentences(needs: readonly Need[], verb: string, end: string): string[] {
  return [...groupedBy(needs, ({ neededBy }) => neededBy)].map(
    ([program, own]) => `${program} ${verb} ${listText(own.map(({ path }) => path))}${end}`,
  );
}

/** No file names a manifest. But the other files of its pod show that it was there. */
function absentPods(tree: FileTree, node: NodeNeeds): Need[] {
  if (node.layout.kind !== 'pods') return [];
  const { manifests } = node.layout;
  return TRACES.flatMap(([name, trace, lack]) => {
    if (programNamed(node, name) || !tree.has(posix.join(manifests, '..', trace))) return [];
    const path = posix.join(manifests, `${name}.yaml`);
    return { path, neededBy: name, isEssential: true, lack, extent: 'all' };
  });
}

/** Says what is missing if the API server's etcd is none of the node's programs. */
function etcdLack(
  tree: FileTree,
  node: NodeNeeds,
): { readonly need?: Need; readonly gap?: string } {
  const { layout } = node;
  const { values } = programNamed(node, 'kube-apiserver') ?? {};
  const urls = values?.get('etcd-servers')?.split(',');
  const etcd = programNamed(node, 'etcd');
  if (layout.kind !== 'pods' || urls === undefined) return {};
  const needOf = (path: string, lack: Need['lack']) =>
    ({ need: { path, neededBy: 'etcd', isEssential: true, lack, extent: 'all' } }) as const;
  if (etcd !== undefined) {
    // A package's unit has no settings of its own, and takes them from an optional file.
    const file = etcd.ownNeeds.find(({ path }) => /\/(default|sysconfig)\//.test(path))?.path;
    const hasUrls = etcd.values.has('listen-client-urls') || !etcd.hasAllSettings;
    return hasUrls || file === undefined ? {} : needOf(file, 'notable');
  }

  const hosts = urls.map((url) => /^(?:\w+:\/\/)?(\[.*\]|[^:/]*)/.exec(url)?.[1] ?? '');
  const hasOwnAddress = hosts.some(
    (host) => host.replace(/[[\]]/g, '') === values?.get('advertise-address'),
  );
  const hasKubeadmMember = tree.has(posix.join(layout.manifests, '../pki/etcd/server.key'));
  if (hasKubeadmMember && (hasOwnAddress || hosts.some((host) => LOOPBACK.test(host))))
    return needOf(posix.join(layout.manifests, 'etcd.yaml'), 'fatal');
  // The user may have included what starts etcd in another way, such as a Compose file.
  const hasOtherStart = tree.files.some(({ content }) =>
    [ETCD_SETTING, SCRIPT_OR_CONTAINER].every((pattern) => pattern.test(content.toString())),
  );
  if (hasOwnAddress && !hasOtherStart)
    return needOf(posix.join(layout.root ?? '/', OWN_UNITS, 'etcd.service'), 'fatal');
  return {
    gap: `no static pod or service of this node runs the etcd at ${urls.join()}; its own keys and settings need a backup with --include`,
  };
}

function unknownServices(tree: FileTree, node: NodeNeeds): string[] {
  const { layout } = node;
  if (layout.kind === 'rancher') {
    if (programNamed(node, layout.product)?.unit !== undefined) return [];
    return [
      `the backup has no systemd unit of ${layout.product}, which may have flags and variables`,
    ];
  }
  const hasKubelet = tree.has(posix.join(layout.manifests, '../kubelet.conf'));
  const hasSettings =
    programNamed(node, 'kubelet') ??
    tree.has(posix.join(layout.root ?? '/', 'var/lib/kubelet/config.yaml'));
  return hasKubelet && !hasSettings
    ? ["the backup has neither the kubelet's unit nor its configuration"]
    : [];
}
