import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterEach, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import { runCommand } from '../../support/run-command.js';
import { output } from '../time/support.js';
import { startMember, workplace } from './support.js';

afterEach(() => vi.restoreAllMocks());

async function zero(path: string): Promise<void> {
  await writeFile(path, Buffer.alloc((await stat(path)).size));
}

/** Stores `/k` as `one` in a full backup, and as `two` and `three` in its changes. */
async function storeOfThreeVersions() {
  const [{ home }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  await cluster.put('/k', 'one');
  let [revision, time] = [0, ''];
  await cluster.follow(store, async (isStored) => {
    revision = await cluster.put('/k', 'two');
    await isStored(revision);
    await isStored(await cluster.put('/other', ''));
    time = new Date().toISOString();
    await isStored(await cluster.put('/other', ''));
    await isStored(await cluster.put('/k', 'three'));
  });
  const get = (...words: string[]) =>
    runCommand(Get, ['/k', `--from=${store}`, '-w=json', ...words], { program: 'etcdkit' });
  const fullBackups = async () =>
    (await readdir(store)).filter((name) => name.includes('.db.')).map((name) => join(store, name));
  return { cluster, store, revision, time, get, fullBackups };
}

it('get of one key from a store answers like a rebuilt database, and needs none', async () => {
  const { revision, time, get, fullBackups } = await storeOfThreeVersions();
  const states = [`--time=${time}`, `--rev=${revision}`, `--rev=${revision - 1}`, '--rev=999'];
  for (const state of states) expect(await get(state)).toEqual(await get(state, '--prefix'));
  const before = await get(`--time=${time}`);
  expect(before.stdout).toContain(btoa('two'));
  for (const path of await fullBackups()) await zero(path);
  expect(await get(`--time=${time}`)).toEqual(before);
  expect((await get(`--time=${time}`, '--prefix')).stderr).toContain('is damaged');
  expect(await get(`--rev=${revision - 1}`)).toEqual(
    await get(`--rev=${revision - 1}`, '--prefix'),
  );
});

it('get of one key takes another backup if the one with its state is damaged', async () => {
  const { cluster, store, revision, get, fullBackups } = await storeOfThreeVersions();
  await cluster.backUp(store);
  await zero((await fullBackups()).sort()[0] ?? '');
  expect(await get(`--rev=${revision - 1}`)).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining(btoa('one')),
    stderr: expect.stringMatching(/is damaged: .* comes from .* instead/),
  });
});

it('a long read of stored changes shows its progress on a terminal, and wipes it', async () => {
  const { store } = await storeOfThreeVersions();
  const history = (errorIsTerminal: boolean) =>
    runCommand(History, ['/k', `--from=${store}`], { program: 'etcdkit', errorIsTerminal });
  let millis = nodeClock.monotonicMillis();
  // Each look at the clock takes a fifth of a second.
  vi.spyOn(nodeClock, 'monotonicMillis').mockImplementation(() => (millis += 200));
  const { stderr, stdout } = await history(true);
  expect(stderr).toMatch(/reading █{30} 100% of \d/);
  expect(stderr.slice(stderr.lastIndexOf('█'))).toContain('\r');
  const piped = await history(false);
  expect([piped.stdout, piped.stderr.includes('█')]).toEqual([stdout, false]);
});

it('history names the key of an older backup, and the time from which it is not needed', async () => {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  const [older, newer] = [await generateX25519Identity(), await generateX25519Identity()];
  await writeFile(join(home, 'key'), newer);
  for (const identity of [older, newer]) {
    await cluster.put('/k', identity === older ? 'one' : 'two');
    await cluster.compact();
    await cluster.backUp(store, `--recipient=${await identityToRecipient(identity)}`);
  }
  const [manifest = ''] = (await readdir(store)).filter((name) => name.endsWith('.json')).sort();
  const { key_ids } = JSON.parse(await readFile(join(store, manifest), 'utf8'));
  const line = `history /k --from=${store} --identity=${home}/key`;
  const { exitCode, stderr } = await run(line);
  expect(exitCode).toBe(3);
  expect(stderr).toContain(`it needs the key ${key_ids[0]}`);
  await output(run(`${line} ${/--since=\S+/.exec(stderr)?.[0] ?? expect.unreachable()}`), 7);
});
