import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DAY, HOUR, MINUTE } from '../../../../src/base/period.js';
import { shortfallsOf } from '../../../../src/base/shortfall.js';
import { Client } from '../../../../src/client/client.js';
import BackupRun from '../../../../src/commands/backup/run.js';
import { startEtcd } from '../../../../src/testing.js';
import { readInventory } from '../../../../src/tools/backup/inventory.js';
import { planRecovery } from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import { parseRetention } from '../../../../src/tools/backup/retention/policy.js';
import { writeMark } from '../../../../src/tools/backup/segments/marks.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { PATIENT_COMMAND } from '../../../support/patience.js';
import { runCommand } from '../../../support/run-command.js';
import { startSwitchedLink } from '../../../support/switched-link.js';
import { tempDir } from '../../../support/temp-dir.js';
import { until } from '../../../support/until.js';
import { BASE, follower } from './daily-changes.js';
import { Followers } from './followers.js';
import { MemoryStore } from './memory-store.js';

/** Starts a follower that has stored one change. */
async function scene(job: Parameters<Followers['start']>[1] = {}) {
  const location = join(await tempDir(), 'store');
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  const link = await startSwitchedLink(etcd.endpoint);
  onTestFinished(async () => {
    link.close();
    client.close();
    await etcd.stop();
  });
  const followers = new Followers(location);
  const running = await followers.start(link.endpoint, job);
  const put = async (value: Buffer | string = 'v') =>
    (await client.kv.put({ key: 'k', value })).header?.revision ?? 0;
  await followers.wait();
  await followers.stored(await followers.inTime(put));
  await followers.wait();
  await followers.pass(0);
  const store = await openStore(location);
  const revisionAt = async (timeMillis?: number) =>
    (await planRecovery(store, (await readInventory(store)).chains, { timeMillis })).revision;
  return { location, etcd, link, followers, running, put, revisionAt };
}

describe.each(['down', 'stalled'] as const)('while the store is %s', (state) => {
  it('changes keep their times across a new watch, and outlive the cluster', async () => {
    const { followers, link, etcd, put, revisionAt } = await scene();
    const watches = () => followers.events.filter(({ kind }) => kind === 'following').length;
    followers.storeState = state;
    await followers.inTime(put);
    await followers.pass(MINUTE);
    link.switchTo(etcd.endpoint);
    await until('it watches again', () => {
      followers.clock.advance(100);
      return watches() === 2;
    });
    const revision = await followers.inTime(put);
    await followers.pass(MINUTE);
    const time = followers.clock.wallMillis() - MINUTE / 2;
    const last = await followers.inTime(put);
    await followers.pass(MINUTE);
    link.switchTo(undefined);
    followers.storeState = 'up';
    await followers.stored(last);
    expect([await revisionAt(time), await revisionAt()]).toEqual([revision, last]);
  });

  it('a follower that is stopped ends within 30 s, and says what it has not stored', async () => {
    const { followers, running, put } = await scene();
    followers.storeState = state;
    const [first, last] = [await put(), await followers.inTime(put)];
    await followers.pass(MINUTE);
    const stopping = running.stop().catch((error: Error) => error.message);
    // The timer of the limit is set after the signal.
    await new Promise(setImmediate);
    followers.clock.advance(29_000);
    expect(`${await stopping}\n${followers.problems.join()}`).toMatch(
      `Z (revisions ${first} to ${last}) are not stored`,
    );
    expect(await stopping).toMatch(state === 'down' ? 'is down' : '25 s after the signal');
  });
});

it('a follower that cannot catch up after the signal names what it owes', async () => {
  const { followers, running, put } = await scene();
  followers.storeState = 'stalled';
  for (let count = 0; count < 66; count++) await put(Buffer.alloc(1024 * 1024));
  await until('the queue is full', () => followers.problems.some((at) => at.includes('wait for')));
  const last = await put();
  const stopping = running.stop().catch(shortfallsOf);
  await followers.pass(0);
  followers.clock.advance(15_000);
  followers.storeState = 'up';
  expect(await stopping).toMatchObject([
    { kind: 'not-written', text: expect.stringContaining(`had reached revision ${last}`) },
  ]);
});

it('only 64 MiB wait for the store, and the times of later changes are refused', async () => {
  const { followers, put, revisionAt } = await scene();
  followers.storeState = 'stalled';
  for (let count = 0; count < 66; count++) await put(Buffer.alloc(1024 * 1024));
  await until('the queue is full', () => followers.problems.some((at) => at.includes('wait for')));
  await put();
  await followers.pass(MINUTE);
  const time = followers.clock.wallMillis() - MINUTE / 2;
  const last = await put();
  followers.storeState = 'up';
  await followers.stored(last);
  expect(await revisionAt()).toBe(last);
  await expect(revisionAt(time)).rejects.toThrow('it is unknown');
});

it('the time that the refusal of a stall advises can be restored', async () => {
  const { followers, link, put, revisionAt } = await scene();
  link.pause();
  const time = followers.clock.wallMillis() + 1000;
  await put();
  const revision = await put();
  followers.clock.advance(MINUTE);
  // The changes of a stall arrive one after another.
  const wallMillis = followers.clock.wallMillis.bind(followers.clock);
  followers.clock.wallMillis = () => {
    followers.clock.skewWall(1);
    return wallMillis();
  };
  link.resume();
  await followers.stored(revision);
  const hint = await revisionAt(time).catch((error) => error.hint);
  expect(await revisionAt(Date.parse(/from (\S+) on/.exec(hint)?.[1] ?? ''))).toBe(revision);
});

it('a store that comes back without the backup gets a new one', async () => {
  const { followers, location, put, revisionAt } = await scene();
  const store = await openStore(location);
  followers.storeState = 'down';
  const revision = await put();
  await followers.pass(10_000);
  for (const { name } of await store.list()) await rm(join(location, name));
  followers.storeState = 'up';
  await followers.wait();
  expect(await revisionAt()).toBe(revision);
});

it('a file that an earlier attempt has stored counts as stored, but no other locked one', async () => {
  const store = await MemoryStore.with(BASE);
  const mark = { backup: BASE.manifest.name, kind: 'users', revision: 1 } as const;
  await follower(store)(1);
  await writeMark(store, mark);
  store.refuses = (operation) => operation === 'create' && 'locked';
  await follower(store)(1);
  await writeMark(store, mark);
  store.refuses = (operation) => operation === 'create' && 'unreadable';
  await writeMark(store, mark);
  store.refuses = (operation) => operation === 'create' && 'locked';
  await expect(follower(store)(2)).rejects.toThrow('locked');
  await expect(writeMark(store, { ...mark, revision: 2 })).rejects.toThrow('locked');
});

it('a follower tells which backups it prunes', async () => {
  const { followers } = await scene({ retention: parseRetention('', '1d') });
  const [{ manifest }] = followers.events as [{ kind: 'backup'; manifest: never }];
  for (let day = 0; day < 3; day++) await followers.wait(DAY + HOUR);
  const pruned = () => followers.events.filter(({ kind }) => kind === 'pruned');
  await until('a backup is pruned', () => pruned().length > 0);
  expect(pruned()[0]).toEqual({
    kind: 'pruned',
    backup: Reflect.get(manifest, 'name'),
    action: 'remove',
    reason: 'its states are older than 1d, and no rule keeps it',
  });
});

it("a follower's metrics have the backups of other programs that it extends", async () => {
  const metricsFile = join(await tempDir(), 'metrics.prom');
  const { followers, running, etcd, location, put } = await scene({ metricsFile });
  await followers.wait(HOUR);
  await put();
  const seconds = followers.clock.wallMillis() / 1000;
  await runCommand(BackupRun, [
    `--endpoints=${etcd.endpoint}`,
    PATIENT_COMMAND,
    `--to=${location}`,
  ]);
  await followers.wait(2 * MINUTE);
  await running.stop();
  const [, last] =
    /^etcdkit_backup_last_success\S+ (.*)/m.exec(await readFile(metricsFile, 'utf8')) ?? [];
  expect(Number(last)).toBeGreaterThanOrEqual(seconds);
});
