import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { parse } from 'yaml';
import BackupRun from '../../../src/commands/backup/run.js';
import Manifests from '../../../src/commands/manifests.js';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { tempDir } from '../../support/temp-dir.js';
import { configFlag, encrypted, type Registry, startRegistry, stored } from './support.js';

let registry: Registry;
let root: string;
let runs = 0;

beforeEach(async () => {
  registry = await startRegistry();
  root = await tempDir();
});

afterEach(() => registry.stop());

/** Runs the command, and returns the objects by their paths. */
async function manifests(...argv: string[]) {
  const directory = join(root, `out-${runs++}`);
  const result = await registry.run(Manifests, `--to=${directory}`, ...argv);
  const exists = (await readdir(root)).some((name) => join(root, name) === directory);
  const files: Record<string, ReturnType<typeof parse>> = {};
  for (const path of exists ? (await readdir(directory, { recursive: true })).sort() : []) {
    const file = join(directory, path);
    if ((await stat(file)).isFile()) files[path] = parse(await readFile(file, 'utf8'));
  }
  return { ...result, directory, exists, files, paths: Object.keys(files) };
}

const ownedBy = (uid: string) => ({ ownerReferences: [{ uid, controller: true }] });

it('reads an earlier revision and a backup', async () => {
  const revision = await registry.put(
    'configmaps/shop/a',
    stored('ConfigMap', 'shop/a', { data: { 1: 'x' } }),
  );
  await registry.run(BackupRun, `--to=${join(root, 'backups')}`);
  await registry.remove('configmaps/shop/a');
  const object = {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'a', namespace: 'shop' },
    data: { 1: 'x' },
  };
  for (const source of [`--rev=${revision}`, join(root, 'backups')]) {
    expect((await manifests('-n=shop', source)).files).toEqual({
      '3-namespaces/shop/2-configmaps/a.yaml': object,
    });
  }
  expect(await manifests('-n=shop')).toMatchObject({
    stderr: expect.stringContaining(
      'no Kubernetes object under /registry/ matches --namespace shop',
    ),
    exitCode: 1,
    exists: false,
  });
});

it('no name from the data leaves the directory, or shares a file with another', async () => {
  const long = 'é'.repeat(200);
  const paths = [
    '../..',
    './a',
    'shop/..\\..\\x',
    'shop/A',
    'shop/a',
    'shop/%41',
    'shop/\x1b[2J\0',
    `shop/${long}1`,
    `shop/${long}2`,
  ];
  for (const path of paths) await registry.put(`configmaps/${path}`, stored('ConfigMap', path));
  await registry.put('../../../x', stored('Widget', '../x'));
  await registry.put(
    'configmaps/shop/b',
    stored('ConfigMap', 'shop/b', {}, { name: '../../../../b' }),
  );
  const result = await manifests();
  expect(result.paths).toHaveLength(paths.length + 1);
  for (const path of result.paths)
    expect(path).toMatch(/^3-namespaces(\/[a-z0-9%][a-z0-9%._+-]*){3}$/);
  expect(await readdir(root)).toHaveLength(1);
  expect(result.stderr).toContain(
    'shop/b is left out: the object has a name that does not match its key',
  );
  expect(result.exitCode).toBe(7);
});

it('names each value that it cannot read, writes the rest, and fails', async () => {
  const field = (number: number, ...parts: (string | Uint8Array)[]) =>
    new BinaryWriter()
      .uint32(8 * number + 2)
      .bytes(Buffer.concat(parts.map((part) => Buffer.from(part))))
      .finish();
  const protobuf = (kind: string, name: string, ...more: Uint8Array[]) =>
    Buffer.concat([
      Buffer.from('k8s\0'),
      field(1, field(1, 'v1'), field(2, kind)),
      field(2, field(1, field(1, name), field(3, 'shop')), ...more),
    ]);
  await registry.put('configmaps/shop/cut', protobuf('ConfigMap', 'cut').subarray(0, -2));
  await registry.put('configmaps/shop/newer', protobuf('ConfigMap', 'newer', field(99, 'x')));
  await registry.put('configmaps/shop/text', 'hello');
  await registry.put('gadgets/shop/a', protobuf('Gadget', 'a'));
  await registry.put(
    'namespaces/shop',
    stored('Namespace', 'shop', {}, { deletionTimestamp: 'now' }),
  );
  await registry.put('secrets/shop/db', encrypted(stored('Secret', 'shop/db')));
  const config = await configFlag(root, undefined, 'secretbox');
  const { stderr, exitCode, files, paths } = await manifests('-n=shop', '--show-secrets', config);
  expect(stderr.replaceAll('/registry/', '').split('\n')).toEqual([
    expect.stringMatching(/^configmaps\/shop\/cut is left out, because it is damaged: truncated/),
    'configmaps/shop/newer lacks fields that are unknown: field 99 of core/v1.ConfigMap',
    'configmaps/shop/text is left out: it is not a Kubernetes object',
    'gadgets/shop/a is left out: the type v1 Gadget is unknown',
    'namespaces/shop is being deleted at this revision, so some of its objects may be gone',
    'secrets/shop/db is left out, because it is encrypted: the configuration lacks the aescbc key one',
    'the manifests are incomplete: 6 faults are named above',
    'Error: not everything was written',
    '',
  ]);
  expect(paths).toEqual([
    '2-cluster/namespaces/shop.yaml',
    '3-namespaces/shop/2-configmaps/newer.yaml',
  ]);
  expect(Object.keys(files[paths[1] ?? ''])).toEqual(['apiVersion', 'kind', 'metadata']);
  expect(exitCode).toBe(7);
});

it('writes Secrets only if asked, and for their owner alone', async () => {
  await registry.put('configmaps/shop/a', stored('ConfigMap', 'shop/a'));
  await registry.put(
    'secrets/shop/db',
    encrypted(stored('Secret', 'shop/db', { data: { a: 'YQ==' } })),
  );
  const path = '3-namespaces/shop/2-secrets/db.yaml';
  const hidden = await manifests('--omit-secrets');
  expect(hidden.stdout).toContain('left out, because of --omit-secrets: 1 secrets\n');
  expect(hidden.paths).not.toContain(path);
  expect(await manifests('--kind=secret')).toMatchObject({ exitCode: 7, exists: false });
  const nothing = await manifests('--kind=secret', '--omit-secrets');
  expect(nothing).toMatchObject({ exitCode: 1, exists: false });
  const shown = await manifests('--show-secrets', await configFlag(root));
  expect(shown.files[path].data).toEqual({ a: 'YQ==' });
  expect((await stat(join(shown.directory, path))).mode & 0o777).toBe(0o600);
});

it('leaves an object to its owner, unless that is missing, not selected or in a cycle', async () => {
  const put = (name: string, owner: string) =>
    registry.put(`pods/shop/${name}`, stored('Pod', `shop/${name}`, {}, ownedBy(owner)));
  await registry.put('statefulsets/shop/db', stored('StatefulSet', 'shop/db'));
  await put('db-0', 'shop/db');
  await put('orphan', 'nobody');
  await put('egg', 'shop/hen');
  await put('hen', 'shop/egg');
  await put('chick', 'shop/hen');
  const names = async (...argv: string[]) =>
    Object.values((await manifests(...argv)).files).map(({ metadata }) => metadata);
  const named = (...list: string[]) => list.map((name) => ({ name, namespace: 'shop' }));
  expect(await names()).toEqual(named('egg', 'hen', 'orphan', 'db'));
  expect(await names('--kind=pod')).toEqual(named('db-0', 'egg', 'hen', 'orphan'));
});

it('does not let a finished Job run again, unless it is named', async () => {
  const status = { conditions: [{ type: 'Complete', status: 'True' }] };
  await registry.put('jobs/shop/migrate', stored('Job', 'shop/migrate', { status }));
  expect(JSON.parse((await manifests('-w=json')).stdout).left_out).toEqual({
    finished: { jobs: 1 },
  });
  expect((await manifests('--kind=job', '--name=migrate')).paths).toHaveLength(1);
});

it('says which needed objects the source lacks', async () => {
  await registry.put('namespaces/shop', stored('Namespace', 'shop'));
  await registry.put('example.com/widgets/shop/a', stored('Widget', 'shop/a'));
  const { needed, missing } = JSON.parse((await manifests('--kind=widget', '-w=json')).stdout);
  expect(needed).toEqual({ namespaces: 1 });
  expect(missing).toEqual({ 'customresourcedefinitions.apiextensions.k8s.io': 1 });
});

it('asks for --server-side if an object is too large for the annotation of kubectl', async () => {
  await registry.put(
    'configmaps/shop/a',
    stored('ConfigMap', 'shop/a', { data: { a: '<'.repeat(50_000) } }),
  );
  const { stdout, directory } = await manifests();
  expect(stdout).toContain(`to apply them:\n  kubectl apply --server-side -R -f ${directory}\n`);
});

it('takes an empty directory, and changes nothing in another', async () => {
  await registry.put('configmaps/shop/a', stored('ConfigMap', 'shop/a'));
  await mkdir(join(root, 'empty'));
  expect((await registry.run(Manifests, `--to=${join(root, 'empty')}`)).exitCode).toBe(0);
  await writeFile(join(root, 'mine'), '');
  expect(await registry.run(Manifests, `--to=${root}`)).toMatchObject({
    stderr: expect.stringContaining('is not empty'),
    exitCode: 1,
  });
  expect((await readdir(root)).sort()).toEqual(['empty', 'mine']);
});
