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
import { parseConfig } from '../../../src/tools/pods/config-text.js';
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
  expect(parseConfig('config.yaml', Buffer.from(text))).toEqual({
    'audit-policy-file': '/etc/audit.yaml',
  });
});
