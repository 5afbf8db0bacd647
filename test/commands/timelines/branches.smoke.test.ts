import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { writeManifest } from '../../../src/tools/backup/catalog.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { readChains } from '../../tools/backup/support.js';
import { openPage } from '../past/page.js';
import { startBackedUp } from '../sources/support.js';
import { jsonLines, Site } from './site.js';

/** Revision 3 is a typo, 4 deletes `/old`, and the restore drops 5 and 6. */
async function restoredSite(flags: string, isEncrypted = false) {
  const site = await Site.start(isEncrypted);
  await site.member.client.kv.txn({
    success: ['/limit', '/old'].map((key) => operation.put({ key, value: '200' })),
  });
  await site.follow(async () => {
    await site.member.put('/limit', '2');
    await site.member.del('/old');
    await site.member.put('/dropped/a', 'x');
    await site.member.put('/dropped/b', 'x');
  });
  const droppedTime = new Date().toISOString();
  const printedBefore = await site.actions();
  expect((await site.restore(`--rev=4 ${flags}`)).exitCode).toBe(0);
  await site.follow(async () => {
    await site.member.put('/orders/1', 'paid');
    await site.member.put('/orders/2', 'paid');
  });
  await site.member.client.kv.compact({ revision: await site.revision() });
  return { site, printedBefore, droppedTime };
}

async function history(site: Site, source = '--context=prod') {
  const { stdout, stderr } = await site.readAcrossGaps(`history / --prefix -w=jsonl ${source}`);
  const lines = jsonLines(stdout);
  return { summary: lines.pop().summary, keys: lines.map(({ key }) => key).join(' '), stderr };
}

const JOINED = '/limit /old /limit /old /orders/1 /orders/2';

describe.each([
  ['without a bump', '', false],
  [
    'for Kubernetes, under a new id and with a public key',
    '--for=kubernetes --initial-cluster-token=new',
    true,
  ],
])('after a restore %s', (_how, flags, isEncrypted) => {
  it('the undo of an earlier action spares a similar change after the restore', async () => {
    const site = await Site.start(isEncrypted);
    const create = async (...names: string[]): Promise<void> => {
      for (const name of names) await site.member.put(`/jobs/${name}`, 'x');
    };
    // These writes have no stored times, so each is an action.
    await create('a', 'b');
    await site.backUp();
    await create('dropped-1', 'dropped-2', 'dropped-3');
    await site.backUp();
    await site.restore(`--rev=3 ${flags}`);
    await create('c', 'd');
    await site.backUp();
    const actions = await site.actions();
    expect(actions.map(({ changes }) => changes.map(({ key }) => key))).toEqual([
      ['/jobs/a'],
      ['/jobs/b'],
      ['/jobs/c', '/jobs/d'],
    ]);
    if (!isEncrypted) {
      const ask = await openPage([site.store], site.member.client);
      expect((await ask('actions', { from: '1' })).actions).toHaveLength(4);
    }
    const { stdout, stderr } = await site.succeed(`${actions[1]?.command} --yes`);
    expect(stdout + stderr).not.toContain('/jobs/c');
    expect(await site.keys()).toEqual({ '/jobs/a': 'x', '/jobs/c': 'x', '/jobs/d': 'x' });
  });

  it('commands read through the branch point, which a drill records', async () => {
    const { site, droppedTime } = await restoredSite(flags, isEncrypted);
    const restores = [
      { timeline: 2, parent_timeline: 1, revision: 4, exact: true, dropped: { from: 5, to: 6 } },
    ];
    const found = await history(site);
    expect(found).toMatchObject({ keys: JOINED, stderr: '', summary: { compacted: 0, restores } });
    expect(found.summary.gaps).toBeUndefined();
    await site.succeed('backup verify STORE --drill');
    expect((await site.succeed(`backup list ${site.store}`)).stderr).toBe(
      'timeline 2 has branched from timeline 1 at revision 4\n',
    );
    expect(await history(site, '--from=STORE')).toEqual(found);
    const { stdout } = await site.succeed('history --actions --context=prod');
    expect(stdout.match(/^restored to revision 4 of timeline 1 .*revisions 5 to 6/gm)).toHaveLength(
      1,
    );
    expect((await site.succeed('get /limit --rev=2 --context=prod')).stdout).toBe('/limit\n200\n');
    expect((await site.run('diff --rev=2 --context=prod')).stdout).toMatch(/^-200\n\+2$/m);
    expect(await site.run(`get /dropped/a --time=${droppedTime} --context=prod`)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('is not on timeline 2'),
    });
    const since = await site.succeed(
      `revert --all-keys --since=${droppedTime} --context=prod --dry-run`,
    );
    expect(since.stdout.match(/"\S+"/g)).toEqual(['"/orders/1"', '"/orders/2"']);
    expect(since.stderr).not.toContain('gap');
    await site.succeed('undelete /old --from=STORE --context=prod');
    await site.succeed('revert /limit --context=prod --yes');
    expect(await site.keys()).toMatchObject({ '/old': '200', '/limit': '200' });
  });

  it('the dropped writes can be listed and brought back, and their undo hits nothing else', async () => {
    const { site, printedBefore } = await restoredSite(flags, isEncrypted);
    const before = await site.keys();
    const printedAfter = await site.actions('--from=STORE --timeline=1 --start-rev=5');
    for (const action of [printedBefore.at(-1), printedAfter.at(-1)]) {
      const { exitCode, stderr } = await site.run(`${action?.command} --yes`);
      expect([exitCode, stderr]).toEqual([
        1,
        expect.stringContaining('the cluster is on timeline 2'),
      ]);
    }
    const undelete = 'undelete /dropped/a --from=STORE --context=prod';
    const { exitCode, stderr } = await site.run(undelete);
    expect([exitCode, await site.keys()]).toEqual([1, before]);
    await site.succeed(`${undelete} ${/--timeline=\d+/.exec(stderr)}`);
    expect((await site.run(undelete)).stderr).toContain('has none of these keys');
    await site.succeed('revert --rev=3 --timeline=1 --context=prod --yes');
    expect(await site.keys()).toEqual({ ...before, '/dropped/a': 'x', '/limit': '200' });
  });
});

it('joins the backups of earlier releases, and shows the restore in the web UI', async () => {
  const { site } = await restoredSite('--for=kubernetes');
  const store = await openStore(site.store);
  for (const { manifest } of await readChains(store)) {
    const without = { timeline: undefined, bumped_to: undefined, last_rows: undefined };
    await writeManifest(store, { ...manifest, ...without });
  }
  expect((await history(site)).keys).toBe(JOINED);
  expect((await site.run('get /dropped/a --rev=5 --context=prod')).stderr).toContain(
    'is not on this timeline',
  );
  const ask = await openPage([site.store], site.member.client);
  expect(await ask('activity', { from: '1' })).toMatchObject({
    gaps: [],
    restores: [expect.stringContaining('restored to revision 4')],
  });
  expect((await ask('changes', { from: '1' })).changes).toHaveLength(6);
  expect(JSON.stringify(await ask('actions', { from: '1' }))).toContain('/orders/');
  expect(JSON.parse((await site.backUp('-w=json')).stdout).timeline).toBe(2);
});

describe.each([false, true])(
  'after a compaction of all stored rows (public key: %s)',
  (isEncrypted) => {
    /** The cluster passes its stored revision and Raft index before the next backup. */
    async function timelineAfter(incident: (site: Site) => Promise<unknown>): Promise<number> {
      const site = await Site.start(isEncrypted);
      await site.follow(async () => {
        for (const key of ['/a', '/b', '/c']) await site.member.put(key, 'old');
      });
      await incident(site);
      for (const key of ['/c', '/b', '/a', '/c', '/b']) {
        await site.member.put(key, 'new');
        await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
      }
      await site.backUp();
      const { exitCode } = await site.run('backup verify STORE');
      const { stdout } = await site.succeed(`backup list ${site.store} -w=json`);
      const { timeline } = jsonLines(stdout).at(-1);
      // Without an earlier row, the restore of so young a cluster cannot be told from a reset.
      expect(exitCode).toBe(timeline === 1 ? 0 : 1);
      return timeline;
    }

    it('a restore is noticed by the revisions at which keys were created', async () => {
      expect(await timelineAfter((site) => site.restore('--rev=2'))).toBe(2);
    });

    it('a cluster that was not restored stays on its timeline', async () => {
      expect(await timelineAfter((site) => site.member.del('/a'))).toBe(1);
    });
  },
);

describe('a continuous backup whose changes end before the latest full backup', () => {
  async function resumedAfter(incident: (site: Site) => Promise<unknown>): Promise<Site> {
    const site = await Site.start();
    await site.follow(() => site.member.put('/k', 'followed'));
    await site.member.put('/k', 'in the full backup');
    await site.backUp();
    await incident(site);
    await site.member.put('/k', 'later');
    await site.follow(() => site.member.put('/k', 'last'));
    return site;
  }

  it('begins a timeline if the cluster was restored to the end of those changes', async () => {
    const site = await resumedAfter((each) => each.restore('--rev=2'));
    const valueOn = async (timeline: number) =>
      (await site.succeed(`get /k --rev=3 --from=STORE --timeline=${timeline}`)).stdout;
    expect([await valueOn(1), await valueOn(2)]).toEqual([
      '/k\nin the full backup\n',
      '/k\nlater\n',
    ]);
  });

  it('otherwise stores the changes in between', async () => {
    const site = await resumedAfter((each) => each.member.client.kv.compact({ revision: 1 }));
    const chains = await readChains(await openStore(site.store));
    expect(chains.map(({ end }) => end.revision)).toEqual([5, 3]);
  });
});

it.each([
  { bump: 1_000_000_000, state: '--timeline=1 --rev=2', keys: '/kept', exact: true },
  {
    bump: 1_000_000_000,
    state: '--timeline=2 --rev=1004',
    keys: '/kept /brief /brief',
    exact: true,
  },
  { bump: 5000, state: '--timeline=1 --rev=2', keys: '/kept', exact: false },
])('a state that two timelines had is placed only by a usual bump: %j', async (scene) => {
  const site = await Site.start();
  await site.follow(async () => {
    for (const key of ['/kept', '/brief']) await site.member.put(key, 'x');
  });
  await site.restore('--bump-revision=1000 --mark-compacted');
  await site.follow(() => site.member.del('/brief'));
  await site.restore(`${scene.state} --bump-revision=${scene.bump} --mark-compacted`);
  await site.backUp();
  const { keys, summary } = await history(site);
  expect([keys, summary.restores.at(-1).exact]).toEqual([scene.keys, scene.exact]);
});

describe('a restored cluster that has compacted its stored changes', () => {
  const RESTORE = '--timeline=1 --rev=2 --bump-revision=1000 --mark-compacted';

  async function restored(isEncrypted = false) {
    const site = await Site.start(isEncrypted);
    await site.follow(() => site.member.put('/base', 'x'));
    await site.restore(RESTORE);
    await site.follow(() => site.member.put('/stored', 'x'));
    return site;
  }

  async function backUpCopy(site: Site) {
    const directory = site.newPath();
    await site.succeed(`backup restore STORE --data-dir=${directory} --initial-cluster-token=copy`);
    const copy = await startBackedUp({ storage: { directory } });
    onTestFinished(() => copy.stop());
    await site.succeed(`backup run --to=${site.store} ${copy.endpoints} ${site.recipientFlag}`);
  }

  /** Passes the stored revision and Raft index, and leaves no row of the revisions in between. */
  async function historyAfterCompaction(site: Site) {
    for (let left = 10; left > 0; left--) await site.member.del('/none');
    for (const value of ['1', '2']) await site.member.put('/brief', value);
    await site.member.del('/brief');
    await site.member.put('/last', 'x');
    await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
    await site.backUp();
    await site.succeed('backup verify STORE --drill --all');
    return (await history(site)).keys;
  }

  it.each([false, true])(
    'is not joined to them if it returns after another cluster id (public key: %s)',
    async (isEncrypted) => {
      const site = await restored(isEncrypted);
      await backUpCopy(site);
      await site.restore(RESTORE);
      expect(await historyAfterCompaction(site)).toBe('/base /last');
    },
  );

  it('is joined to them beside a copy, if one of their rows is left', async () => {
    const site = await restored();
    await backUpCopy(site);
    expect(await historyAfterCompaction(site)).toBe('/base /stored /last');
  });

  it('is joined to them if it has only deleted their keys', async () => {
    const site = await restored();
    await site.member.del('/stored');
    expect(await historyAfterCompaction(site)).toContain('/base /stored');
  });
});

it('a continuous backup keeps the history through a restore that has dropped nothing', async () => {
  const site = await Site.start();
  for (const value of '23456') await site.member.put('/k', value);
  await site.backUp();
  await site.restore('');
  await site.follow(() => site.member.put('/k', '7'));
  await site.member.put('/k', '8');
  await site.member.client.kv.compact({ revision: 8, physical: true });
  await site.backUp();
  for (const revision of [2, 7]) {
    const { stdout } = await site.readAcrossGaps(`get /k --rev=${revision} --context=prod`);
    expect(stdout).toBe(`/k\n${revision}\n`);
  }
});

it('a timeline keeps its number when the one before is gone', async () => {
  const { site } = await restoredSite('');
  const [first] = await readChains(await openStore(site.store));
  for (const name of await readdir(site.store))
    if (first && name.startsWith(first.manifest.name)) await rm(join(site.store, name));
  expect((await history(site, '--from=STORE --timeline=2')).keys).toBe(JOINED);
  expect((await site.run('get /limit --from=STORE --timeline=1')).stderr).toContain(
    'have no timeline 1',
  );
  expect((await site.run('get /limit --context=prod --timeline=2')).exitCode).toBe(128);
});

it('joins nothing, and says so, if the cluster has compacted the branch point', async () => {
  const site = await Site.start();
  for (const value of ['2', '3', '4', '5', '6']) await site.member.put('/k', value);
  await site.backUp();
  await site.restore('--rev=3');
  await site.member.put('/k', 'new');
  await site.member.compact();
  await site.backUp();
  const { keys, stderr } = await history(site);
  expect([keys, stderr]).toEqual([
    '',
    expect.stringContaining('the history begins with timeline 2'),
  ]);
  const advice = /--from=\S+ --timeline=1/.exec(stderr)?.[0];
  expect((await history(site, advice)).summary.changes).toBe(5);
});

it.each([false, true])(
  'notices a restore that only the stored changes show (public key: %s)',
  async (isEncrypted) => {
    const site = await Site.start(isEncrypted);
    await site.member.put('/k', 'two');
    await site.follow(() => site.member.put('/old', 'x'));
    await site.restore('--rev=2');
    // The new Raft log outgrows the old one.
    for (let left = 10; left > 0; left--) await site.member.del('/none');
    await site.member.put('/new', 'x');
    await site.follow(() => site.member.put('/k', 'four'));
    // A restart of the follower is no restore.
    await site.follow(() => site.member.put('/k', 'five'));
    expect((await history(site, '--from=STORE')).keys).toBe('/k /new /k /k');
    await site.succeed('backup verify STORE');
    const listed = jsonLines((await site.succeed(`backup list ${site.store} -w=json`)).stdout);
    expect(new Set(listed.map(({ timeline }) => timeline))).toEqual(new Set([1, 2]));
  },
);

it('an undo refuses a revision that was lost with the cluster, before any new backup', async () => {
  const site = await Site.start();
  for (const value of ['2', '3', '4', '5', '6']) await site.member.put('/k', value);
  await site.backUp();
  await site.member.put('/lost', 'x');
  const undo = 'revert --rev=7 --timeline=1 --context=prod';
  await site.succeed(`${undo} --dry-run`);
  await site.restore('');
  await site.member.put('/orders/1', 'paid');
  expect((await site.run(`${undo} --yes`)).stderr).toContain('seems to have been restored');
  expect(await site.keys()).toHaveProperty(['/orders/1']);
});

it('undelete names a key that has lived only in the dropped revisions', async () => {
  const site = await Site.start();
  await site.member.put('/k', 'two');
  await site.member.put('/short', 'lived');
  await site.member.del('/short');
  await site.backUp();
  await site.restore('--rev=2');
  await site.backUp();
  const undelete = 'undelete /short --from=STORE --context=prod';
  await site.succeed(
    `${undelete} ${/--timeline=1 --rev=\d+/.exec((await site.run(undelete)).stderr)}`,
  );
  expect(await site.keys()).toEqual({ '/k': 'two', '/short': 'lived' });
  expect(await site.run('undelete /never --from=STORE --context=prod')).toMatchObject({
    exitCode: 1,
    stderr: expect.not.stringContaining('--timeline'),
  });
});

it("undelete opens older backups with the context's key", async () => {
  const site = await Site.start(true);
  const namespace = (name: string) =>
    JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata: { name, uid: name } });
  for (const name of ['default', 'shop'])
    await site.member.put(`/registry/namespaces/${name}`, namespace(name));
  await site.backUp();
  await site.member.del('/registry/namespaces/shop');
  await site.member.compact();
  await site.backUp();
  await site.succeed(
    `undelete --namespace=shop --from=${site.store} --context=prod --settle=0 --allow-incomplete`,
  );
  expect(await site.keys()).toHaveProperty(['/registry/namespaces/shop']);
});

it('the changes that a restored cluster still has keep their times from the backups', async () => {
  const site = await Site.start();
  await site.member.put('/limit', '200');
  await site.follow(async () => {
    await Promise.all(['/jobs/a', '/jobs/b'].map((key) => site.member.put(key, 'x')));
    await site.member.put('/dropped/a', 'x');
  });
  expect((await site.restore('--rev=4')).exitCode).toBe(0);
  await site.backUp();
  expect((await site.actions()).at(-1)).toMatchObject({
    revisions: '3..4',
    time_not_before: expect.any(String),
  });
  const { stderr } = await site.succeed('revert --rev=3 --context=prod --dry-run');
  await site.succeed(`${/^to include it: (.*)/m.exec(stderr)?.[1]} --yes`);
  expect(await site.keys()).toEqual({ '/limit': '200' });
});
