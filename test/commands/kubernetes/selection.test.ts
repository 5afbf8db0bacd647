import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import BackupRun from '../../../src/commands/backup/run.js';
import DataDu from '../../../src/commands/data/du.js';
import Diff from '../../../src/commands/diff.js';
import History from '../../../src/commands/history.js';
import Manifests from '../../../src/commands/manifests.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import { definition } from '../../support/kubernetes-objects.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { Shell } from '../../tools/doctor/shell.js';
import { configFlag, encrypted, type Registry, startRegistry, stored } from './support.js';

const TIME = '2026-03-14T09:26:53Z';
const TERMINATING = stored('Namespace', 'shop', {}, { deletionTimestamp: TIME });
const [MOUSE_KEY, MOUSE] = definition('example.com', {
  plural: 'mice',
  kind: 'Mouse',
  shortNames: ['ms'],
});

const keysIn = (text: string): string[] => [...new Set(text.match(/(?<=\/k8s\/)[^\s:"]+/g))];

describe('a registry with another prefix, and a deleted namespace', () => {
  let registry: Registry;

  beforeAll(async () => {
    registry = await startRegistry('/k8s/', { storage: 'disk' });
    const { put, remove, client } = registry;
    await put('namespaces/other', stored('Namespace', 'other'));
    await put('pods/other/web', stored('Pod', 'other/web'));
    await put('namespaces/shop', stored('Namespace', 'shop'));
    await put(MOUSE_KEY, MOUSE);
    await put('example.com/mice/shop/jerry', stored('Mouse', 'shop/jerry'));
    await put('pods/shop/web', stored('Pod', 'shop/web'));
    await put(
      'secrets/shop/db',
      encrypted(stored('Secret', 'shop/db', { data: { a: 'c2VjcmV0' } })),
    );
    await put('leases/other/leader', stored('Lease', 'other/leader'));
    expect(await put('namespaces/shop', TERMINATING)).toBe(10);
    await remove('example.com/mice/shop/jerry');
    await client.kv.deleteRange({ key: '/k8s/pods/shop/', rangeEnd: '/k8s/pods/shop0' });
    await remove('secrets/shop/db');
    await remove('namespaces/shop');
    await remove(MOUSE_KEY);
  });

  afterAll(() => registry.stop());

  it('history shows the objects of the namespace, and how to bring it back', async () => {
    const { stdout, exitCode } = await registry.run(History, '-n', 'shop', '--summary');
    expect(keysIn(stdout)).toEqual([
      'namespaces/shop',
      'example.com/mice/shop/jerry',
      'pods/shop/web',
      'secrets/shop/db',
    ]);
    expect(stdout.split('\n').slice(-4)).toEqual([
      '9 changes up to revision 15',
      `namespace shop was deleted at ${TIME} (revisions 10 to 14)`,
      `to bring it back: etcdkit undelete --namespace shop ${registry.endpoints}`,
      '',
    ]);
    expect(exitCode).toBe(0);
  });

  it('history names an endpoint in a way that works beside the variables of another', async () => {
    const environment = { ETCDCTL_ENDPOINTS: await refusingEndpoint(), ETCDCTL_USER: 'root:other' };
    const source = registry.endpoints.replace('--endpoints', '--from');
    const { stdout } = await runCommand(History, ['-n=shop', source], { environment });
    const command = /^to bring it back: (.*)/m.exec(stdout)?.[1];
    expect(command).toBe(`etcdkit undelete --namespace shop ${registry.endpoints}`);
    const shell = await Shell.open(await tempDir());
    shell.variables = environment;
    // The plan is incomplete, because the definition of the mice is gone.
    const plan = await shell.run(`${command} --dry-run || test $? = 7`);
    expect(plan).toContain('+ pods shop/web');
  });

  it('history gives the revision if it has not read to the end', async () => {
    const { stdout } = await registry.run(History, '-n=shop', '--end-rev=12', '-w=jsonl');
    expect(JSON.parse(stdout.split('\n').at(-2) ?? '').summary.deleted_namespaces).toEqual([
      {
        name: 'shop',
        deletion_timestamp: TIME,
        revision_before: 9,
        command: `etcdkit undelete --namespace shop --rev 9 ${registry.endpoints}`,
      },
    ]);
  });

  it('history knows the short name of a definition that is gone', async () => {
    const { stdout, exitCode } = await registry.run(History, '--kind=ms', '--summary');
    expect([keysIn(stdout), exitCode]).toEqual([['example.com/mice/shop/jerry'], 0]);
  });

  it('history tells objects without changes from no objects', async () => {
    expect(await registry.run(History, '-n=other', '--start-rev=12')).toMatchObject({
      stdout: 'no changes up to revision 15\n',
      exitCode: 0,
    });
    expect(await registry.run(History, '-n=shp')).toMatchObject({
      stderr: expect.stringContaining('no Kubernetes object under /k8s/ matches --namespace shp'),
      exitCode: 1,
    });
  });

  it.each([
    ['--namespace=shop,shp', '--namespace shp in'],
    ['--name=web,wbe', '--name wbe in'],
  ])('%s fails for the item that matches nothing', async (flag, words) => {
    const stderr = expect.stringContaining(`matches ${words}`);
    const to = `--to=${join(await tempDir(), 'out')}`;
    expect(await registry.run(History, flag)).toMatchObject({ stderr, exitCode: 1 });
    expect(await registry.run(Diff, '9', flag)).toMatchObject({ stderr, exitCode: 2 });
    expect(await registry.run(Manifests, '--rev=9', to, flag)).toMatchObject({
      stderr,
      exitCode: 1,
    });
  });

  it('diff compares only the selected objects', async () => {
    const { stdout, exitCode } = await registry.run(Diff, '9', '--kind=po,Mouse', '--summary');
    expect([keysIn(stdout), exitCode]).toEqual([
      ['example.com/mice/shop/jerry', 'pods/shop/web'],
      1,
    ]);
    expect(await registry.run(Diff, '9', '-n=other')).toMatchObject({ stdout: '', exitCode: 0 });
    expect(await registry.run(Diff, '9', '--name=nobody')).toMatchObject({
      stderr: expect.stringContaining('matches --name nobody in either state'),
      exitCode: 2,
    });
  });

  it('data du counts only the selected objects, and groups by namespace', async () => {
    const rows = async (...argv: string[]) => {
      const { stdout, stderr } = await registry.run(
        DataDu,
        registry.etcd.endpoint,
        '-w=json',
        ...argv,
      );
      expect(stderr).toBe('');
      return stdout
        .split('\n')
        .slice(0, -2)
        .map((line) => JSON.parse(line));
    };
    expect(await rows('--kind=pod', '--by=namespace')).toMatchObject([
      { namespace: 'shop', keys: 0, deletedRows: 2 },
      { namespace: 'other', keys: 1, deletedRows: 0 },
    ]);
    expect(await rows('--kind=ms', '-n=shop', '--by=kind')).toMatchObject([
      { kind: 'mice.example.com' },
    ]);
    const nothing = await registry.run(DataDu, registry.etcd.endpoint, '-n=shp');
    expect(nothing).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('no Kubernetes object'),
      exitCode: 1,
    });
  });

  const grep = (...argv: string[]) =>
    runCommand(WalGrep, [registry.etcd.dataDirectory ?? '', ...argv]);

  it('wal grep shows the objects below their entries, and the deletion of a range', async () => {
    const { stdout } = await grep('-n=shop', '--kind=pods');
    expect(stdout.split('\n')).toEqual([
      expect.stringMatching(/put:<key:"\/k8s\/pods\/shop\/web" value:"<Pod, \d+ bytes>" >/),
      '    apiVersion: v1',
      '    kind: Pod',
      '    metadata:',
      '      name: web',
      '      namespace: shop',
      '      uid: shop/web',
      expect.stringContaining('delete_range:<key:"/k8s/pods/shop/"'),
      '',
    ]);
  });

  it('wal grep takes kinds of entries and of objects together', async () => {
    expect((await grep('--kind=ms,delete')).stdout).toMatch(
      /^.*delete_range:<key:"[^"]*jerry".*\n$/,
    );
    expect(keysIn((await grep('--kind=Lease')).stdout)).toEqual(['leases/other/leader']);
    expect(await grep('--kind=lease')).toEqual({ stdout: '', stderr: '', exitCode: 1 });
    expect(await grep('-n=shp')).toMatchObject({
      stderr: expect.stringContaining('no Kubernetes object'),
      exitCode: 1,
    });
  });

  it('all of them refuse a mistyped kind, even beside a correct one', async () => {
    const kinds = '--kind=pods,depoy';
    const results = [
      await registry.run(History, kinds),
      await registry.run(Diff, '9', kinds),
      await registry.run(DataDu, registry.etcd.endpoint, kinds),
      await grep(kinds),
    ];
    for (const { stderr } of results) expect(stderr).toContain('unknown --kind depoy');
    expect(results.map(({ exitCode }) => exitCode)).toEqual([128, 128, 128, 128]);
  });

  it('history, diff and wal grep decrypt, and show a Secret only if asked', async () => {
    const config = await configFlag(await tempDir());
    const commands = [
      (...argv: string[]) => registry.run(History, ...argv),
      (...argv: string[]) => registry.run(Diff, '9', ...argv),
      grep,
    ];
    for (const run of commands) {
      expect((await run('--name=db')).stdout).toContain(
        '# not decrypted: it needs the aescbc key one',
      );
      expect((await run('--name=db', config)).stdout).toContain('a: <hidden, 6 bytes>');
      expect((await run('--name=db', config, '--show-secrets')).stdout).toContain('a: c2VjcmV0');
    }
  });
});

describe('history of a namespace', () => {
  async function withShop(): Promise<Registry> {
    const registry = await startRegistry();
    onTestFinished(() => registry.stop());
    await registry.put('namespaces/shop', stored('Namespace', 'shop'));
    return registry;
  }
  const lastLines = async ({ run }: Registry, ...argv: string[]) =>
    (await run(History, '-n=shop', '--summary', ...argv)).stdout.split('\n').slice(-3, -1);

  it('that exists again offers its earlier objects as files', async () => {
    const registry = await withShop();
    await registry.put('namespaces/shop', TERMINATING);
    await registry.remove('namespaces/shop');
    await registry.put('namespaces/shop', stored('Namespace', 'shop'));
    expect(await lastLines(registry)).toEqual([
      `namespace shop was deleted at ${TIME} (revisions 3 to 4), and created again at revision 5`,
      `to write its earlier objects as files: etcdkit manifests --namespace shop --rev 2 --to manifests ${registry.endpoints}`,
    ]);
  });

  it('whose deletion is compacted points to backups, and finds it between two of them', async () => {
    const registry = await withShop();
    const backups = join(await tempDir(), 'my backups');
    await registry.run(BackupRun, `--to=${backups}`);
    await registry.client.kv.compact({
      revision: await registry.put('namespaces/shop', TERMINATING),
    });
    expect(await lastLines(registry)).toEqual([
      `namespace shop is being deleted since ${TIME}`,
      'its state from before the deletion is not in these revisions; an earlier backup may have it',
    ]);
    await registry.remove('namespaces/shop');
    await registry.client.kv.compact({
      revision: await registry.put('health', ''),
      physical: true,
    });
    expect(await registry.run(History, '-n=shop')).toMatchObject({
      stderr: expect.stringContaining('--from reads backups'),
      exitCode: 1,
    });
    await registry.run(BackupRun, `--to=${backups}`);
    expect(await lastLines(registry, backups)).toEqual([
      'namespace shop was deleted (after revision 2, by revision 5)',
      `to bring it back: etcdkit undelete --namespace shop --rev 2 '--from=${backups}' ${registry.endpoints}`,
    ]);
  });
});
