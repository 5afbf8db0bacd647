import { existsSync, readdirSync, readFileSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import { DAY } from '../../../src/base/period.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { amendManifest } from '../../../src/tools/backup/catalog.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { backedUpMember, listed, restored } from '../backup-scene.js';
import { put } from './node.js';

async function scene() {
  const root = await tempDir();
  const store = join(root, 'store');
  const member = await backedUpMember(store);
  let savedMillis = 0;
  return {
    ...member,
    root,
    store,
    /** Saves a snapshot that is some days old, which the file or a heartbeat in it may show. */
    async snapshot(days = 0, shownBy = 'file', of = member) {
      savedMillis = Date.now();
      const time = new Date(savedMillis - days * DAY + (days === 0 ? 1000 : 0));
      const spec = { holderIdentity: 'cp1', renewTime: time };
      if (shownBy === 'lease')
        await of.client.put(
          '/registry/leases/kube-system/scheduler',
          JSON.stringify({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', spec }),
        );
      const revision = await of.fill(2, String(time.getTime()));
      const path = join(await tempDir(), 's.db');
      await succeed(`snapshot save ${path} --endpoints=${of.endpoint}`);
      if (shownBy === 'file') utimesSync(path, time, time);
      return { path, revision };
    },
    /** Checks the store's age as of the last snapshot, however long the test has taken since. */
    checkAge() {
      // A lease dates its snapshot 500 ms early, and a repeated import 1 ms late.
      const clock = vi.spyOn(nodeClock, 'wallMillis').mockReturnValue(savedMillis + 250);
      return run(`backup list ${store} --max-age=1d`).finally(() => clock.mockRestore());
    },
    add: (path: string, flags = '') => run(`backup run --from=${path} --to=${store} ${flags}`),
    history: async () =>
      (await listed(store)).map(({ revision, timeline, history_change }) => [
        revision,
        timeline,
        history_change?.kind,
      ]),
  };
}

const plain = (...states: { revision: number }[]) =>
  states.map(({ revision }) => [revision, 1, undefined]);

describe('backup run --from', () => {
  it.each(
    ['012', '021', '102', '120', '201', '210'].flatMap((order) =>
      ['file', 'lease'].map((clue) => [order, clue]),
    ),
  )('gives one history for the order %s, dated by the %s', async (order, clue) => {
    const { snapshot, add, history, backUp, checkAge } = await scene();
    const files = [await snapshot(9, clue), await snapshot(6, clue), await snapshot(3, clue)];
    for (const at of order)
      expect(await add(files[Number(at)]?.path ?? '')).toMatchObject({ exitCode: 0, stderr: '' });
    expectRefusal(await checkAge(), 'is 3d old');
    const live = await backUp();
    expect([live.stderr, await history()]).toEqual(['', plain(...files, live)]);
  });

  it('lets an old file neither push a newer backup out nor age the metrics', async () => {
    const { root, store, snapshot, add, history, backUp, fill } = await scene();
    const old = await snapshot(3);
    await fill(1);
    const live = await backUp(`--metrics-file=${root}/m`);
    const metrics = readFileSync(`${root}/m`, 'utf8');
    expect(await add(old.path, `--keep-last=1 --metrics-file=${root}/m`)).toMatchObject({
      exitCode: 0,
      stderr: '',
    });
    expect([await history(), readFileSync(`${root}/m`, 'utf8')]).toEqual([
      plain(old, live),
      metrics,
    ]);
    expect((await restored(store)).revision).toBe(live.revision);
    await succeed(`backup verify ${store} --all --drill`);
  });

  it('refuses an old file with a new date, until it is told the time', async () => {
    const { store, snapshot, add, history, backUp, fill } = await scene();
    const old = await snapshot();
    await fill(1);
    const live = await backUp();
    const before = readdirSync(store);
    expectRefusal(await add(put(old.path, readFileSync(old.path))), '--taken-at');
    expect(readdirSync(store)).toEqual(before);
    await add(old.path, '--taken-at=2h');
    expect(await history()).toEqual(plain(old, live));
  });

  it('does not take the same file for a fresh one, unless it is told so', async () => {
    const { store, snapshot, add, checkAge } = await scene();
    const { path } = await snapshot(3);
    await add(path);
    put(path, gzipSync(readFileSync(path)));
    expect((await add(path)).stdout).toContain('already stored');
    expect((await add(path, '--tag=kept')).stdout).toContain('Backup saved');
    expectRefusal(await checkAge(), 'is 3d old');
    await add(path, '--taken-at=0s');
    await succeed(`backup list ${store} --max-age=1d`);
  });

  it('begins a timeline only with a file that is known to be the newest', async () => {
    const { store, snapshot, add, history, fill } = await scene();
    await fill(20);
    await add((await snapshot(3, 'lease')).path);
    const other = await backedUpMember(store);
    expectRefusal(await add((await snapshot(0, 'file', other)).path), 'does not fit');
    expectRefusal(await add((await snapshot(5, 'lease', other)).path), 'does not fit');
    expect((await add((await snapshot(1, 'lease', other)).path)).stderr).toContain(
      'the history has changed',
    );
    expect((await history()).map(([, timeline]) => timeline)).toEqual([1, 2]);
  });

  it('stores a new file whose heartbeats have long stopped', async () => {
    const { snapshot, add, history, backUp } = await scene();
    await snapshot(1, 'lease');
    const [live, file] = [await backUp(), await snapshot()];
    expect(await add(file.path)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await history()).toEqual(plain(live, file));
  });

  it('takes the true cluster id from the first backup of a running member', async () => {
    const { store, snapshot, add, history, backUp } = await scene();
    const file = await snapshot(1);
    const { name } = JSON.parse((await add(file.path, '-w=json')).stdout);
    // A cluster that has grown has another id than its members give.
    await amendManifest(await openStore(store), name, { clusterId: 'abc' });
    const live = await backUp();
    expect([live.stderr, await history()]).toEqual(['', plain(file, live)]);
  });

  it.each([
    ['empty', () => Buffer.alloc(0)],
    ['cut off', (bytes: Buffer) => bytes.subarray(0, 9000)],
    ['without its hash', (bytes: Buffer) => bytes.subarray(0, -32)],
    ['changed', (bytes: Buffer) => bytes.fill(1, bytes.length - 100, bytes.length - 90)],
  ])('stores no file that is %s, and restores no snapshot from it', async (_, spoil) => {
    const { root, store, snapshot, add } = await scene();
    const { path } = await snapshot();
    put(path, spoil(readFileSync(path)));
    expectRefusal(await add(path, `--metrics-file=${root}/m`), 's.db');
    expect(readFileSync(`${root}/m`, 'utf8')).toContain('last_succeeded 0');
    expect(existsSync(store)).toBe(false);
    expect(await run(`backup restore ${path} --to=-`)).toMatchObject({ exitCode: 1, stdout: '' });
  });
});

it('backup restore writes the same snapshot to a new file and to standard output', async () => {
  const { root, store, snapshot, add } = await scene();
  const { path } = await snapshot();
  await add(path);
  const line = `backup restore ${store} --to-snapshot=${root}/new.db`;
  expectRefusal(await run(`${line} --disable-auth`), 'has no effect');
  await succeed(line);
  expectRefusal(await run(`${line} --rev=2`), 'never overwrites a file');
  const { stdout } = await runLine('etcdkit', ['backup', 'restore', store, '--to', '-']);
  for (const bytes of [stdout, readFileSync(`${root}/new.db`)])
    expect(bytes.equals(readFileSync(path))).toBe(true);
});
