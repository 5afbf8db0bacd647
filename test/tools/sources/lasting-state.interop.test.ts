import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { prefixRange } from '../../../src/client/request-fields.js';
import { operation } from '../../../src/client/transactions.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

/** More than the first page. */
const KEYS = 50;
const nameOf = (at: number): string => `/a/${String(at).padStart(4, '0')}`;
const LAST = nameOf(KEYS - 1);

describeReleases('a read that a compaction interrupts', ['main'], (release) => {
  let etcd: RealEtcd;
  let client: Client;

  beforeAll(async () => {
    etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync', '--max-txn-ops=10000'] });
    client = new Client({ endpoints: [etcd.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await etcd?.stop();
  });
  beforeEach(async () => {
    await client.kv.deleteRange(prefixRange('/'));
    await fill(KEYS);
  });

  async function fill(count: number): Promise<number> {
    const put = (_: unknown, at: number) => operation.put({ key: nameOf(at), value: 'old' });
    const { header } = await client.kv.txn({ success: Array.from({ length: count }, put) });
    return header?.revision ?? 0;
  }

  /** Compacts after each page that a command reads. After the first, `change` runs before that. */
  function compactAfterPages(change?: () => Promise<unknown>): void {
    const { countedPage } = ClusterSource.prototype;
    const spy = vi.spyOn(ClusterSource.prototype, 'countedPage');
    let pending = change;
    spy.mockImplementation(async function (this: ClusterSource, request) {
      const page = await countedPage.call(this, request);
      if (request.limit === 1) return page;
      await pending?.();
      pending = undefined;
      const { header } = await client.kv.put({ key: 'tick' });
      await client.kv.compact({ revision: header?.revision ?? 0 });
      return page;
    });
    onTestFinished(() => spy.mockRestore());
  }

  async function run(...argv: string[]) {
    const flags = [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS];
    const { stdout, stderr, exitCode } = await runLine('etcdkit', [...argv, ...flags]);
    return { lines: `${stdout}`.split('\n').filter(Boolean), stderr: `${stderr}`, exitCode };
  }

  const grep = (...flags: string[]) => run('grep', 'old|new', '/a/', '--prefix', ...flags);
  const count = async (prefix: string) => (await client.kv.range(prefixRange(prefix))).count;

  it('lets grep search the first state, without the keys that came later', async () => {
    // So many keys are read in narrow ranges, and the new ones must not end that too early.
    await fill(6000);
    const puts = Array.from({ length: 3000 }, (_, at) =>
      operation.put({ key: `${nameOf(at + 1000)}+`, value: 'new' }),
    );
    compactAfterPages(() => client.kv.txn({ success: puts }));
    const { lines, stderr, exitCode } = await grep();
    expect([stderr, exitCode]).toEqual(['', 0]);
    expect(lines).toEqual(Array.from({ length: 6000 }, (_, at) => `${nameOf(at)}: old`));
  });

  it('lets grep succeed if a key changes that it has searched already', async () => {
    compactAfterPages(() => client.put(nameOf(0), 'new'));
    expect(await grep()).toMatchObject({ lines: { 0: `${nameOf(0)}: old` }, exitCode: 0 });
  });

  it('makes grep say how many keys it has not seen as they were', async () => {
    compactAfterPages(async () => {
      await client.put(LAST, 'new');
      await client.delete(nameOf(KEYS - 2));
    });
    const { lines, stderr, exitCode } = await grep();
    expect([lines.length, lines.at(-1), exitCode]).toEqual([KEYS - 1, `${LAST}: new`, 7]);
    expect(stderr).toMatch(/compacted while it was read, and 2 keys have been changed or deleted/);
  });

  it('keeps newer versions out of a search of a named revision', async () => {
    const revision = await fill(KEYS);
    compactAfterPages(() => client.put(LAST, 'new'));
    const { lines, exitCode } = await grep(`--rev=${revision}`);
    expect([lines.at(-1), exitCode]).toEqual([`${nameOf(KEYS - 2)}: old`, 7]);
    expect(await grep(`--rev=${revision}`)).toMatchObject({ lines: [], exitCode: 2 });
  });

  it.each([
    ['cp', KEYS],
    ['mv', 0],
  ])('lets %s finish', async (command, left) => {
    await client.put('/b/0040', 'other');
    compactAfterPages();
    const { exitCode, stderr } = await run(
      command,
      '/a/',
      '/b/',
      '--prefix',
      '--overwrite',
      '--yes',
    );
    expect(exitCode, stderr).toBe(0);
    expect([await count('/a/'), await count('/b/')]).toEqual([left, KEYS]);
  });

  it('stops cp before it writes, if the state that it copies is lost', async () => {
    compactAfterPages(() => client.put(LAST, 'new'));
    const { exitCode, stderr } = await run('cp', '/a/', '/b/', '--prefix', '--yes');
    expect(stderr).toMatch(/compacted while it was read, and 1 key has been changed/);
    expect([exitCode, await count('/b/')]).toEqual([1, 0]);
  });

  it.each([
    ['nothing changes', async () => {}, KEYS, 'old'],
    ['a key changes', () => client.put(LAST, 'new'), KEYS, 'new'],
    ['a key is added', () => client.put('/a/z', 'new'), KEYS + 1, 'new'],
  ])('lets del --save-to save all that it deletes, if %s', async (_, change, saved, last) => {
    const path = join(await tempDir(), 'saved.jsonl');
    compactAfterPages(change);
    const { exitCode, stderr } = await run('del', '/a/', '--prefix', `--save-to=${path}`);
    expect([exitCode, await count('/a/')], stderr).toEqual([0, 0]);
    const records = readFileSync(path, 'utf8').trim().split('\n').slice(1, -1);
    expect([records.length, JSON.parse(records.at(-1) ?? '').value]).toEqual([saved, last]);
  });
});
