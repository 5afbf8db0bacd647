import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { configFlag, encrypted, type Registry, startRegistry, stored } from './support.js';

const KEY = '/registry/secrets/shop/a';
const WRONG_SECRET = Buffer.alloc(32, 8);
let registry: Registry;

beforeAll(async () => {
  registry = await startRegistry();
  await registry.put('secrets/shop/a', encrypted(stored('Secret', 'shop/a', { type: 'Opaque' })));
});
afterAll(() => registry.stop());

/** Creates a contexts file in which `prod` has the right key. */
async function withContext() {
  const directory = await tempDir();
  const file = `--contexts-file=${join(directory, 'contexts.yaml')}`;
  const setContext = async (name: string, { endpoints }: Registry, secret?: Buffer<ArrayBuffer>) =>
    runLine('etcdkit', [
      'context',
      'set',
      name,
      file,
      endpoints,
      await configFlag(directory, secret),
    ]);
  await setContext('prod', registry);
  const run = (...argv: string[]) => runLine('etcdkit', [...argv, file, ...PATIENT_FLAGS]);
  return { run, setContext, file };
}

it.each([
  ['get', KEY, '-w=k8s'],
  ['get', KEY, '-w=yaml'],
  ['history', KEY],
  ['history', KEY, '--since=2000-01-01T00:00:00Z'],
  ['grep', 'Opaque', '--show-secrets'],
])('%s decrypts with the keys of the context in --from', async (...argv) => {
  const { run } = await withContext();
  for (const source of ['--context=prod', '--from=context:prod']) {
    const { stdout, stderr } = await run(...argv, source);
    expect(`${stdout}`, `${source}: ${stderr}`).toContain('Opaque');
  }
});

it.each([
  ['--context=prod', '--rev=1'],
  ['context:prod@1', 'context:prod'],
])('diff %s %s decrypts with the keys of the context', async (...argv) => {
  const { run } = await withContext();
  const { stdout, stderr } = await run('diff', ...argv);
  expect(`${stdout}`, `${stderr}`).toContain('Opaque');
});

it.each([
  ['get', KEY, '-w=k8s'],
  ['diff', '--rev=1', '--to=context:prod'],
])('%s decrypts --from context:NAME although its own context has other keys', async (...argv) => {
  const { run, setContext } = await withContext();
  await setContext('other', registry, WRONG_SECRET);
  const { stdout, stderr } = await run(...argv, '--context=other', '--from=context:prod');
  expect(`${stdout}`, `${stderr}`).toContain('Opaque');
});

it('diff decrypts the side of its own context with the keys of that one', async () => {
  const { run, setContext } = await withContext();
  await setContext('other', registry, WRONG_SECRET);
  const { stdout, stderr } = await run('diff', '--context=prod', '--from=context:other', '--rev=1');
  expect(`${stdout}`, `${stderr}`).toContain('Opaque');
});

it('watch decrypts with the keys of the context in --from', async () => {
  const { file } = await withContext();
  const words = ['watch', KEY, '--rev=1', '-w=k8s', '--from=context:prod', file];
  const { child, done, until } = startBinary('etcdkit', words);
  await until('kind: ');
  child.kill('SIGINT');
  expect(`${(await done).stdout}`).toContain('Opaque');
});

it('--encryption-provider-config wins over the context in --from', async () => {
  const { run } = await withContext();
  const wrong = await configFlag(await tempDir(), WRONG_SECRET);
  const { stdout, exitCode } = await run('get', KEY, '-w=k8s', '--from=context:prod', wrong);
  expect(`${stdout}`).not.toContain('Opaque');
  expect(exitCode).toBe(1);
});

it("a write is checked with the keys of its target, not with the source's", async () => {
  const target = await startRegistry();
  onTestFinished(() => target.stop());
  await target.put('namespaces/shop', stored('Namespace', 'shop'));
  const revision = await registry.put('namespaces/shop', stored('Namespace', 'shop'));
  const { run, setContext } = await withContext();
  await setContext('other', target, WRONG_SECRET);
  const places = ['--from=context:prod', `--rev=${revision}`, '--to=context:other'];
  const result = await run('undelete', '--name=a', '--settle=0', '--yes', ...places);
  expect(result.exitCode, `${result.stdout}${result.stderr}`).toBe(7);
  expect((await target.client.kv.range({ key: KEY })).kvs).toEqual([]);
});
