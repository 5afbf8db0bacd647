import { readFile, rm } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { writeManifest } from '../../../src/tools/backup/catalog.js';
import { writeMark } from '../../../src/tools/backup/segments/marks.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { readChains } from '../../tools/backup/support.js';
import { jsonLines, Site } from './site.js';

const DRILL = 'backup verify STORE --drill';

/** A cluster with orders. Its application always begins with the same write. */
async function shop(isEncrypted = false): Promise<Site> {
  const site = await Site.start(isEncrypted);
  await site.member.put('/started', 'yes');
  for (let order = 0; order < 12; order++) await site.member.put(`/orders/${order}`, 'paid');
  await site.backUp();
  return site;
}

/** Makes a backup, and returns the gauge on which the alert is based. */
async function resetGauge(site: Site): Promise<string | undefined> {
  const file = site.newPath();
  await site.backUp(`--metrics-file=${file}`);
  return /^etcdkit_backup_cluster_reset (\d)$/m.exec(await readFile(file, 'utf8'))?.[1];
}

function commandsIn(text: string): string[] {
  return text.match(/etcdkit (backup|snapshot) .*/g) ?? [];
}

it.each([false, true])(
  'an emptied cluster is an alarm until it is restored (public key: %s)',
  async (isEncrypted) => {
    const site = await shop(isEncrypted);
    const orders = await site.keys();
    for (const beats of [20, 1]) {
      await site.replaceBy();
      await site.member.put('/started', 'yes');
      for (let beat = 0; beat < beats; beat++) await site.member.put('/beat', `${beats}`);
      expect(await resetGauge(site)).toBe('1');
    }
    const drill = await site.run(`${DRILL} -w=json`);
    expect(drill.exitCode).toBe(1);
    expect(jsonLines(drill.stdout)).toMatchObject([
      { isSound: true },
      { reset: { timeline: 3, data_timeline: 1 } },
    ]);
    expect(await site.run('backup verify STORE')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('has come back empty'),
    });
    expect((await site.run('undelete /orders/ --from=STORE --context=prod')).stderr).toContain(
      'add --timeline=1',
    );

    const directory = site.newPath();
    expect((await site.run(`snapshot restore STORE --data-dir=${directory}`)).exitCode).toBe(1);
    const refusal = await site.run(`backup restore STORE --data-dir=${directory}`);
    const [earlier = '', latest = ''] = commandsIn(refusal.stderr);
    expect([refusal.exitCode, (await site.succeed(latest)).stdout]).toEqual([
      1,
      expect.stringContaining('revision 3'),
    ]);
    await rm(directory, { recursive: true });
    await site.succeed(earlier);
    await site.replaceBy(directory);
    expect([await site.keys(), await resetGauge(site)]).toEqual([orders, '0']);
    await site.succeed(DRILL);
  },
);

describe('a cluster whose first backup has no earlier row left', () => {
  async function overwriteAndCompact(site: Site): Promise<void> {
    for (const key of ['/started', '/orders/0']) await site.member.put(key, 'again');
    await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
  }

  it('passes the drill if it was restored, even to its first write', async () => {
    const site = await shop();
    await site.restore('--rev=2');
    await overwriteAndCompact(site);
    expect(await resetGauge(site)).toBe('0');
    await site.succeed(DRILL);
  });

  it('fails the drill if it began empty, which is not stated as a fact', async () => {
    const site = await shop();
    await site.replaceBy();
    await overwriteAndCompact(site);
    expect(await resetGauge(site)).toBe('1');
    expect(await site.run(DRILL)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('may have come back empty'),
    });
  });
});

it('a deliberate reset is accepted once, and the next one is an alarm again', async () => {
  const site = await shop();
  await site.replaceBy();
  await site.member.put('/new', 'life');
  await site.backUp();
  await site.succeed(commandsIn((await site.run(DRILL)).stderr)[2] ?? '');
  expect((await site.succeed(DRILL)).stderr).toBe('');
  expect([await resetGauge(site), (await site.backUp()).stderr]).toEqual(['0', '']);
  await site.succeed(`backup restore STORE --data-dir=${site.newPath()}`);
  await site.replaceBy(undefined, ['--initial-cluster-token=another']);
  await site.backUp();
  expect((await site.run(DRILL)).stderr).toContain('the earlier data is on timeline 2');
});

it('a drill clears what earlier releases have wrongly recorded after a revision bump', async () => {
  const site = await shop();
  await site.restore('--for=kubernetes');
  await site.backUp();
  await site.member.compact();
  await site.backUp();
  const store = await openStore(site.store);
  for (const { manifest } of (await readChains(store)).slice(1)) {
    const drillProblem = `the drill failed: the restored member has the number of keys ${manifest.keys - 1} instead of ${manifest.keys}`;
    await writeManifest(store, {
      ...manifest,
      bumped_to: undefined,
      verification: { drillProblem },
    });
  }
  const listing = async () => (await site.succeed(`backup list ${site.store}`)).stdout;
  expect((await listing()).match(/damaged/g)).toHaveLength(2);
  await site.succeed(DRILL);
  expect(await listing()).not.toContain('damaged');
});

it('a check fails if the store shows that its newest changes are missing', async () => {
  const site = await shop();
  await site.follow(() => site.member.put('/last', 'x'));
  const store = await openStore(site.store);
  const [chain] = await readChains(store);
  await writeMark(store, {
    backup: chain?.manifest.name ?? '',
    kind: 'users',
    revision: await site.revision(),
  });
  // The mark also says that the users have changed since the full backup, which stops a restore.
  expect((await site.run(DRILL)).exitCode).toBe(7);
  await site.succeed('backup verify STORE');
  for (const { file } of chain?.stored ?? []) await store.remove(file);
  const missing = expect.stringContaining('the newest changes are missing');
  expect(await site.run(DRILL)).toMatchObject({ exitCode: 1, stdout: missing });
  expect(await site.run('backup verify STORE')).toMatchObject({ exitCode: 1, stdout: missing });
});
