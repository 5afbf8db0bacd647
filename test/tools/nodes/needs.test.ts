import { mkdtempSync, realpathSync } from 'node:fs';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { FileTree } from '../../../src/base/platform/files/file-tree.js';
import { TreeReader } from '../../../src/base/platform/files/read-tree.js';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { ARCHIVE_LIMITS } from '../../../src/tools/backup/included/archive.js';
import { addControlPlane } from '../../../src/tools/nodes/control-plane-files.js';
import { layoutIn } from '../../../src/tools/nodes/needs/layout.js';
import { pathsIn } from '../../../src/tools/nodes/needs/named-files.js';
import { needsOf } from '../../../src/tools/nodes/needs/node-needs.js';
import { readinessOf } from '../../../src/tools/nodes/readiness.js';
import { ConfigText } from '../../../src/tools/pods/config-text.js';
import { put } from '../../commands/recovery/node.js';
import { scaled } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';
import { GeneratedNode, nodeShapes } from './generated-node.js';

async function judged(files: FileTree, ...lost: string[]) {
  const tree = new FileTree();
  for (const entry of files.entries) if (!lost.includes(entry.path)) tree.add(entry);
  const layout = layoutIn(tree);
  if (layout === undefined) throw new Error('the files are of no control plane');
  return readinessOf(tree, await needsOf(tree, layout, 'cp1'), Date.now());
}

it.skipIf(IS_WINDOWS)(
  'a backup has what a generated node needs, and a drill names whichever file is missing',
  async () => {
    const parent = realpathSync(await tempDir());
    const property = fc.property(nodeShapes, fc.nat(), async (shape, choice) => {
      const node = new GeneratedNode(mkdtempSync(`${parent}/`), shape);
      const reader = new TreeReader(ARCHIVE_LIMITS);
      const { warnings } = await addControlPlane(reader, node.staticPods);
      const { tree } = reader;
      const needed = [...node.needed.keys()];
      expect([...reader.problems, ...warnings]).toEqual([]);
      expect(needed.filter((path) => !tree.has(path))).toEqual([]);
      expect(node.leftOut.filter((path) => tree.has(path))).toEqual([]);
      expect(await judged(tree)).toMatchObject({ failures: [], unchecked: [], missing: [] });

      const other = needed[choice % needed.length] as string;
      for (const [path, need] of node.needed) {
        const { failures, unchecked } = await judged(tree, path);
        expect((need === 'essential' ? failures : unchecked).join(), path).toContain(path);
        if (need === 'other') expect(failures).toEqual([]);
        // The loss of a second file may hide the first, but does not make the node look whole.
        // Only a pod that is gone with its own key leaves no trace.
        if ([path, other].some((each) => each.includes('/manifests/'))) continue;
        expect((await judged(tree, path, other)).missing, `${path} and ${other}`).not.toEqual([]);
      }
    });
    await fc.assert(property, { numRuns: scaled(150, 15) });
  },
);

async function judgedFiles(files: Readonly<Record<string, string>>) {
  const root = realpathSync(await tempDir());
  for (const [name, text] of Object.entries(files))
    put(`${root}/${name}`, text.replaceAll('ROOT', root));
  const reader = new TreeReader(ARCHIVE_LIMITS);
  const isRancher = K3S_TOKEN in files;
  await addControlPlane(reader, `${root}/${isRancher ? K3S : 'etc/kubernetes/manifests'}`);
  const { failures } = await judged(reader.tree);
  return failures.map((failure) => failure.replaceAll(root, ''));
}

const K3S = 'var/lib/rancher/k3s';
const K3S_TOKEN = `${K3S}/server/token`;
const MANIFEST = 'etc/kubernetes/manifests/kube-apiserver.yaml';
const POD = `apiVersion: v1
kind: Pod
spec:
  containers:
  - command: [kube-apiserver, --audit-policy-file=ROOT/audit.yaml]
`;
const OF_K3S = { [K3S_TOKEN]: 'word', [`${K3S}/server/db/etcd/config`]: 'name: m' };
const OF_KUBEADM = { [MANIFEST]: POD, 'audit.yaml': 'kind: Policy\n' };

it.skipIf(IS_WINDOWS).each([
  ['the kubelet', MANIFEST, OF_KUBEADM],
  ['kube-apiserver', 'audit.yaml', OF_KUBEADM],
  ['k3s', 'etc/rancher/k3s/config.yaml.d/1.YML', OF_K3S],
])('%s refuses a tab in %s, but not a repeated field', async (program, name, node) => {
  const files: Record<string, string> = node;
  const withLines = (lines: string) =>
    judgedFiles({ ...files, [name]: lines + (files[name] ?? '') });
  expect(await withLines('kind: a\nkind: b\n')).toEqual([]);
  expect(await withLines('\t\n')).toEqual([
    expect.stringMatching(`^${program} does not start (with )?/${name}: line 1: a tab is not`),
  ]);
});

it.each([
  ['etcd-s3-secret-key', 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY', false],
  ['etcd-s3-secret-key', '/JalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY', false],
  ['profile', 'cis-1.23', false],
  ['topology-key', 'topology.kubernetes.io/zone', false],
  ['client-key', 'LS0tLS1CRUdJTi/SU0EgUFJJVkFURSBLRVk', false],
  ['client-key', 'pki/client.key', true],
  ['etcd-keyfile', '/etc/etcd/key', true],
  ['etcd-s3-endpoint-ca', '/etc/s3/ca.crt', true],
])('whether %s: %s names a file that is needed', (name, value, isNeeded) => {
  expect(pathsIn([[name, value]]).some(({ use }) => use === 'input')).toBe(isNeeded);
});

it.each(['\n', '\r\n', '\r'])('a configuration may end its lines with %j', (end) => {
  const text = ['# audit', 'audit-policy-file: /etc/audit.yaml', ''].join(end);
  expect(new ConfigText('config.yaml', Buffer.from(text)).content).toEqual({
    'audit-policy-file': '/etc/audit.yaml',
  });
});
