import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { splitLine } from '../../src/cli/program/batch/split-line.js';
import Doctor from '../../src/commands/doctor.js';
import Edit from '../../src/commands/edit.js';
import Get from '../../src/commands/get.js';
import Grep from '../../src/commands/grep.js';
import Holders from '../../src/commands/holders.js';
import type { Verdict } from '../../src/tools/doctor/verdict.js';
import { hasKubernetes, startControlPlane } from '../support/control-plane.js';
import { collectionsOf, deployment } from '../support/kubernetes-shop.js';
import { freePort } from '../support/loopback.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

const NAMESPACES = '/api/v1/namespaces';
const PROVIDERS = { secrets: 'aesgcm', configmaps: 'secretbox', 'deployments.apps': 'aescbc' };

it.skipIf(!hasKubernetes || !hasRealEtcd)(
  'Kubernetes serves edited objects, and releases one after the advice of doctor',
  async () => {
    const config = join(await tempDir(), 'encryption.json');
    const keys = [{ name: 'one', secret: Buffer.alloc(32, 7).toString('base64') }];
    const resources = Object.entries(PROVIDERS).map(([resource, provider]) => ({
      resources: [resource],
      providers: [{ [provider]: { keys } }],
    }));
    const kind = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
    await writeFile(config, JSON.stringify({ ...kind, resources }));
    const keyFlag = `--encryption-provider-config=${config}`;
    const httpUrl = `http://127.0.0.1:${await freePort()}`;
    const etcd = await startRealEtcd({ flags: [`--listen-client-http-urls=${httpUrl}`] });
    onTestFinished(() => etcd.stop());
    const plane = await startControlPlane({
      etcdUrls: [`http://${etcd.endpoint}`],
      apiserverFlags: [keyFlag],
    });
    onTestFinished(() => plane.stop());
    const { api } = plane;
    const run = (command: Parameters<typeof runCommand>[0], argv: string[], EDITOR = '') =>
      runCommand(command, [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, ...argv], {
        environment: { EDITOR, PATH: process.env.PATH ?? '' },
      });
    const at = collectionsOf('shop');
    const metadata = { name: 'web' };
    await api.create(NAMESPACES, { metadata: { name: 'shop' } });
    await api.create(at.deployments, deployment('web', 2));
    await api.create(at.secrets, { metadata, stringData: { word: 'old' } });
    await api.create(at.configMaps, { metadata, data: { word: 'old' } });

    for (const [path, resource, from, to] of [
      [at.deployments, 'deployments', 'replicas: 2', 'replicas: 7'],
      [at.secrets, 'secrets', `word: ${btoa('old')}`, `word: ${btoa('new')}`],
      [at.configMaps, 'configmaps', 'word: old', 'word: new'],
    ] as const) {
      const shown = async () =>
        (
          await plane.kubectl([
            'get',
            resource,
            'web',
            '-n=shop',
            '-o=yaml',
            '--show-managed-fields',
          ])
        ).stdout.replace(/resourceVersion: .*/, '');
      const before = await shown();
      expect(before, path).toContain(from);
      const key = `/registry/${resource}/shop/web`;
      const edited = await run(Edit, [key, keyFlag, '--show-secrets'], `sed -i 's/${from}/${to}/'`);
      expect(edited.exitCode, edited.stderr).toBe(0);
      expect(await shown()).toBe(
        before.replace(from, to).replace('generation: 1', 'generation: 2'),
      );
      expect((await run(Get, [key, '--print-value-only'])).stdout).toMatch(/^k8s:enc:/);
    }
    expect((await run(Grep, ['replicas: 7', keyFlag])).stdout).toBe(
      '/registry/deployments/shop/web: spec.replicas: 7\n',
    );
    await expect
      .poll(async () => (await run(Holders, [])).stdout)
      .toMatch(/leases\/kube-system\/apiserver-\w+ +holder .* renewed 20/);

    await api.create(`${NAMESPACES}/shop/serviceaccounts`, {
      metadata: { name: 'held', finalizers: ['example.com/hold'] },
    });
    await api.delete(`${NAMESPACES}/shop`);
    // No controller runs here that would begin the deletion.
    await api.delete(`${NAMESPACES}/shop/serviceaccounts/held`);
    let report = { verdicts: [] as Verdict[], omissions: [''] };
    const stuck = async () => {
      report = JSON.parse((await run(Doctor, ['-w=json'])).stdout);
      return report.verdicts.find(({ id }) => id === 'namespace-terminating');
    };
    await expect.poll(stuck).toMatchObject({
      title: 'The namespace shop is still terminating, held by the finalizer example.com/hold',
    });
    expect(report.omissions.join()).not.toContain('metrics of');
    const [, ...words] = splitLine((await stuck())?.next.at(-1)?.command ?? '');
    expect(await plane.kubectl(words)).toMatchObject({ code: 0 });
    expect((await api.send('GET', `${NAMESPACES}/shop/serviceaccounts/held`)).status).toBe(404);
  },
);
