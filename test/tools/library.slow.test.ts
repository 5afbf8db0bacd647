import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startEtcd } from '../../src/testing.js';
import {
  applyRestore,
  diff,
  history,
  makeBackup,
  openSource,
  planRestore,
  readLog,
  type Source,
  ToolError,
  verifyBackup,
} from '../../src/tools.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { tempDir } from '../support/temp-dir.js';

async function setUp(storage?: { directory: string }) {
  const etcd = await startEtcd(storage && { storage });
  const cluster = { endpoints: [etcd.endpoint], callTimeoutMillis: PATIENCE_MILLIS };
  const client = new Client(cluster);
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  return { etcd, cluster, client, backups: join(await tempDir(), 'backups') };
}

async function opened(...request: Parameters<typeof openSource>): Promise<Source> {
  const source = await openSource(...request);
  onTestFinished(() => source.close());
  return source;
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function flip(path: string, text: string): Promise<void> {
  const bytes = await readFile(path);
  expect(bytes.includes(text)).toBe(true);
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text)) bytes[at] = 0;
  await writeFile(path, bytes);
}

it('history reads across backups, and names the revisions that none has', async () => {
  const { cluster, client, backups } = await setUp();
  await client.put('a', 'first');
  await makeBackup(cluster, backups);
  for (const value of ['lost', 'compacted', 'last']) await client.put('a', value);
  await client.kv.compact({ revision: 4 });
  await client.kv.deleteRange({ key: Buffer.from('a') });
  await makeBackup(cluster, backups);
  for (const [location, revisions, missing] of [
    [backups, [2, 5, 6], [[3, 4]]],
    [cluster, [5, 6], [[1, 4]]],
  ] as const) {
    const gaps: number[][] = [];
    // A store whose latest state is empty is opened only at a named revision.
    const source = await opened(location, { revision: 6 });
    await expect(all(history(source, { from: 1 }))).rejects.toThrow('are not known');
    const changes = await all(history(source, { onGap: (...gap) => gaps.push(gap) }));
    expect([changes.map(({ revision }) => revision), gaps]).toEqual([revisions, missing]);
    expect(changes.at(-1)).toMatchObject({
      before: { value: Buffer.from('last') },
      after: undefined,
    });
  }
});

it('a restore names each key that it leaves, and changes nothing outside the prefix', async () => {
  const { cluster, client, backups } = await setUp();
  for (const key of ['p/changed', 'p/deleted', 'p/raced', 'q']) await client.put(key, 'old');
  await makeBackup(cluster, backups);
  for (const key of ['p/deleted', 'p/raced', 'q'])
    await client.kv.deleteRange({ key: Buffer.from(key) });
  await client.put('p/changed', 'new');
  const [backup, live] = [
    await opened(backups, { prefix: 'p/' }),
    await opened(cluster, { prefix: 'p/' }),
  ];
  await expect(applyRestore(await planRestore(backup, live))).rejects.toThrow('in conflict');
  const plan = await planRestore(backup, live, { keepExisting: true });
  await client.put('p/raced', 'new');
  const outcomes: string[] = [];
  const result = await applyRestore(plan, {
    onKey: (key, outcome) => outcomes.push(`${key} ${outcome}`),
  });
  expect(result).toEqual({ written: 1, notRestored: 2 });
  expect(outcomes.sort()).toEqual(['p/changed kept', 'p/deleted written', 'p/raced newer']);
  const after = await opened(cluster);
  const keys = (await all(after.keys())).map(({ key, value }) => `${key} ${value}`);
  expect(keys).toEqual(['p/changed new', 'p/deleted old', 'p/raced new']);

  const refused = { kind: 'invalid-argument' };
  await expect(planRestore(backup, after, { deleteCreated: true })).rejects.toMatchObject(refused);
  await expect(planRestore(live, backup)).rejects.toMatchObject(refused);
  await backup.close();
  await expect(applyRestore(plan)).rejects.toMatchObject(refused);
});

it('a damaged snapshot is reported by every operation, and restores nothing', async () => {
  const { cluster, client } = await setUp();
  await client.put('a', 'a value to damage');
  const path = join(await tempDir(), 'snapshot.db');
  await writeFile(
    path,
    (await all(client.maintenance.snapshot())).map(({ blob }) => blob),
  );
  await flip(path, 'to damage');
  await client.kv.deleteRange({ key: Buffer.from('a') });
  const [file, live] = [await opened(path), await opened(cluster)];
  for (const operation of [
    () => all(file.keys()),
    () => all(history(file)),
    () => all(diff(file, live)),
    async () => applyRestore(await planRestore(file, live)),
    () => verifyBackup(path),
  ]) {
    await expect(operation()).rejects.toMatchObject({
      kind: 'failed',
      message: expect.stringContaining('snapshot.db is damaged'),
    });
  }
  expect(await all((await opened(cluster)).keys())).toEqual([]);
});

it('an encrypted backup needs its key', async () => {
  const { cluster, client, backups } = await setUp();
  vi.stubEnv('XDG_STATE_HOME', await tempDir());
  onTestFinished(() => void vi.unstubAllEnvs());
  await client.put('a', 'secret');
  const identities = [await generateX25519Identity()];
  await makeBackup(cluster, backups, {
    recipients: await Promise.all(identities.map(identityToRecipient)),
  });
  await expect(verifyBackup(backups)).rejects.toMatchObject({ kind: 'invalid-input' });
  await expect(openSource(backups)).rejects.toMatchObject({ kind: 'invalid-input' });
  expect(await verifyBackup(backups, { identities })).toMatchObject({ revision: 2 });
  expect(await all((await opened(backups, { identities })).keys())).toHaveLength(1);
  for (const options of [{ passphrase: '' }, { recipients: [] }]) {
    await expect(makeBackup(cluster, backups, options)).rejects.toMatchObject({
      kind: 'invalid-argument',
    });
  }
});

it('an aborted backup rejects with the reason, and leaves nothing', async () => {
  const { cluster, backups } = await setUp();
  const controller = new AbortController();
  const options = { signal: controller.signal, onProgress: () => controller.abort('enough') };
  await expect(makeBackup(cluster, backups, options)).rejects.toBe('enough');
  expect(await readdir(backups)).toEqual([]);
});

it('a damaged log is read to its end, and then reported', async () => {
  const directory = await tempDir();
  const { etcd, client } = await setUp({ directory });
  for (const value of ['before', 'a value to damage', 'between', 'behind'])
    await client.put('a', value);
  await etcd.stop();
  await flip(join(directory, 'member/wal/0000000000000000-0000000000000000.wal'), 'to damage');
  const values: string[] = [];
  const reading = readLog(directory, ({ writes, isCertain }) => {
    if (isCertain) values.push(...writes.map(({ value }) => String(value)));
  });
  await expect(reading).rejects.toThrow('is damaged');
  expect([values[0], values.at(-1), values.join().includes('damage')]).toEqual([
    'before',
    'behind',
    false,
  ]);
});

it.each([
  ['a missing file', () => openSource('no-such-file')],
  ['no location', () => openSource('')],
  ['a wrong revision', () => openSource('.', { revision: 0.5 })],
  ['a missing log', () => readLog('no-such-directory', () => {})],
  ['missing backups', () => verifyBackup('no-such-directory')],
])('%s is a ToolError', (_name, operation) =>
  expect(operation()).rejects.toBeInstanceOf(ToolError),
);
