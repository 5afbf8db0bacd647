/** A good restore ends the alarms. They go on while states are missing, or the data is lost. */

import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { DAY } from '../../../src/base/period.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { jsonLines, Site } from './site.js';

/** The cluster of these tests is down for a day before its restore. */
const WINDOW = 'backup verify STORE --window=36h --max-age=25h';

/** Returns a site with two backups at revision 5: `old` of some days ago, and `oldest` a day before. */
async function oldSite(isEncrypted = false, days = 1) {
  const site = await Site.start(isEncrypted);
  for (const key of ['/a', '/b', '/c', '/dropped']) await site.member.put(key, 'x');
  const oldest = await backUpDaysAgo(site, days + 1);
  return { site, oldest, old: await backUpDaysAgo(site, days) };
}

async function backUpDaysAgo(site: Site, days: number) {
  const clock = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now() - days * DAY);
  try {
    return JSON.parse((await site.backUp('-w=json')).stdout);
  } finally {
    clock.mockRestore();
  }
}

function endOf(backup: { startedAt: string; durationMillis: number }): string {
  return new Date(Date.parse(backup.startedAt) + backup.durationMillis).toISOString();
}

async function writeAndBackUp(site: Site): Promise<void> {
  for (const key of ['/d', '/e']) await site.member.put(key, 'x');
  await site.backUp();
}

async function expectUnmetWindow(site: Site, reason: string, line = WINDOW): Promise<void> {
  const stdout = expect.stringMatching(`window: not met: .*${reason}`);
  expect(await site.run(line)).toMatchObject({ stdout, exitCode: 1 });
}

async function newBackup(site: Site): Promise<string> {
  await site.member.put('/new', site.newPath());
  return JSON.parse((await site.backUp('-w=json')).stdout).name;
}

async function removeBackup({ store }: Site, name: string): Promise<void> {
  for (const file of await readdir(store)) if (file.startsWith(name)) await rm(join(store, file));
}

/** Equal snapshots are hard links of one file, so writing into one would damage them all. */
async function replaceFile({ store }: Site, name: string, content: string | Buffer): Promise<void> {
  await rm(join(store, name));
  await writeFile(join(store, name), content);
}

async function warningsOf(site: Site): Promise<string[]> {
  const restored = await site.succeed(`backup restore STORE --data-dir=${site.newPath()}`);
  const listed = await site.succeed(`backup list ${site.store}`);
  return `${restored.stderr}${listed.stderr}`.match(/the history has changed.*/g) ?? [];
}

describe.each([
  ['to an earlier revision', '--rev=4', false],
  ['for Kubernetes, under a new id', '--for=kubernetes --initial-cluster-token=new', true],
])('after a restore %s', (_, flags, isEncrypted) => {
  it('the window and its metric reach back through it', async () => {
    const { site, oldest, old } = await oldSite(isEncrypted);
    await site.restore(flags);
    await writeAndBackUp(site);
    const metrics = site.newPath();
    const { stdout } = await site.succeed(`${WINDOW} --metrics-file=${metrics}`);
    const [, from = ''] = /window: met, from (\S+)/.exec(stdout) ?? [];
    expect(from).toBe(endOf(oldest));
    expect(stdout).toContain(`Nothing was backed up from ${endOf(old)} to `);
    const [, seconds] = /^\w+restorable_from\w+ (\S+)/m.exec(await readFile(metrics, 'utf8')) ?? [];
    expect(Number(seconds)).toBeCloseTo(Date.parse(from) / 1000, -1);
    expect(jsonLines((await site.succeed(`${WINDOW} -w=json`)).stdout).at(-1).window).toMatchObject(
      { met: true, timeline: 2, earlier_spans: [{ timeline: 1, to_revision: 5 }] },
    );
    expect((await site.restore(`--time=${from}`)).exitCode).toBe(0);
    expect(await site.keys()).toHaveProperty('/dropped');
  });

  it('the window is not met if a backup before it is damaged', async () => {
    const { site, oldest } = await oldSite(isEncrypted);
    await site.restore(flags);
    await writeAndBackUp(site);
    await replaceFile(site, oldest.file.name, Buffer.alloc(oldest.file.bytes));
    await expectUnmetWindow(site, `the backup ${oldest.name} cannot be restored`);
  });

  it('the window is not met if the first states after it were compacted', async () => {
    const { site } = await oldSite(isEncrypted);
    await site.restore(flags);
    for (const value of ['1', '2']) await site.member.put('/a', value);
    await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
    await site.backUp();
    await expectUnmetWindow(site, 'states around the restore');
  });

  it('no command points at the abandoned data once it is verified', async () => {
    const { site } = await oldSite(isEncrypted);
    await site.restore(flags);
    await writeAndBackUp(site);
    expect(await warningsOf(site)).toHaveLength(2);
    await site.succeed('backup verify STORE');
    expect(await warningsOf(site)).toEqual([]);
  });
});

describe('a restore does not hide from the window', () => {
  it('a damaged manifest, nor is a branch point recorded without it', async () => {
    const { site } = await oldSite();
    const path = join(site.store, `${await newBackup(site)}.json`);
    await site.restore('--for=kubernetes');
    await site.backUp();
    const manifest = await readFile(path);
    await writeFile(path, 'x');
    await expectUnmetWindow(site, 'before timeline 2 is damaged or missing');
    await writeFile(path, manifest);
    await site.succeed(WINDOW);
    expect((await site.succeed(`backup list ${site.store}`)).stderr).toContain('at revision 6\n');
  });

  it('that the last backup before it was removed', async () => {
    const { site } = await oldSite();
    const name = await newBackup(site);
    await site.restore('--rev=4');
    await site.backUp();
    await site.succeed(WINDOW);
    await removeBackup(site, name);
    await expectUnmetWindow(site, 'before timeline 2 is damaged or missing');
  });

  it('that the restored changes were removed after a verification', async () => {
    const { site } = await oldSite();
    await site.follow(() => site.member.put('/a', 'last'));
    const changes = (await readdir(site.store)).filter((name) => /\.0+6-/.test(name));
    await site.restore('--for=kubernetes');
    await site.backUp();
    await site.succeed(WINDOW);
    for (const name of changes) await rm(join(site.store, name));
    await expectUnmetWindow(site, 'before timeline 2 is damaged or missing');
  });

  it('that no backup since then can be restored', async () => {
    const { site } = await oldSite();
    await site.backUp();
    await site.restore('--for=kubernetes');
    const { name, file } = JSON.parse((await site.backUp('-w=json')).stdout);
    await replaceFile(site, file.name, 'x');
    await expectUnmetWindow(site, 'no backup of timeline 2 can be restored');
    await site.backUp();
    await site.succeed(WINDOW);
    await expectUnmetWindow(
      site,
      'no earlier backup',
      'backup verify STORE --window=9d --max-age=25h',
    );
    expect((await site.run('backup verify STORE --all')).stdout).toContain(`${name}: damaged`);
  });

  it('that the first backup after it is damaged', async () => {
    const { site } = await oldSite(false, 3);
    await site.restore('--for=kubernetes');
    const { name, file } = await backUpDaysAgo(site, 2);
    await site.backUp();
    const line = 'backup verify STORE --window=84h --max-age=25h';
    await site.succeed(line);
    await replaceFile(site, file.name, 'x');
    await expectUnmetWindow(site, `the backup ${name} cannot be restored`, line);
  });

  it('that a whole timeline was removed', async () => {
    const { site } = await oldSite();
    await site.restore('--for=kubernetes');
    const name = await newBackup(site);
    await site.restore('--timeline=1 --for=kubernetes');
    await site.backUp();
    await site.succeed(WINDOW);
    await removeBackup(site, name);
    await expectUnmetWindow(site, 'timeline 2 is missing');
  });

  it('that the restored state is newer than all backups', async () => {
    const { site } = await oldSite();
    for (const value of ['1', '2']) await site.member.put('/a', value);
    const path = site.newPath();
    await site.member.save(path);
    await site.restoreSnapshot(path, '--bump-revision=1000000000 --mark-compacted');
    await site.backUp();
    await expectUnmetWindow(site, 'states around the restore');
  });

  it('that backups had stopped long before', async () => {
    const { site } = await oldSite(false, 3);
    await site.restore('--for=kubernetes');
    await site.backUp();
    await expectUnmetWindow(
      site,
      'nothing was backed up for 3d',
      'backup verify STORE --window=84h',
    );
  });

  it.each([
    [30, 1],
    [0.5, 0],
  ])('that backups had paused for %d hours: the exit code is %i', async (hours, exitCode) => {
    const { site } = await oldSite(false, hours / 24);
    await site.restore('--for=kubernetes');
    await site.backUp();
    const metrics = site.newPath();
    const line = `backup verify STORE --window=${Math.floor(hours) + 20}h --metrics-file=${metrics}`;
    expect((await site.run(line)).exitCode).toBe(exitCode);
    const [, seconds] = /^\w+restorable_from\w+ (\S+)/m.exec(await readFile(metrics, 'utf8')) ?? [];
    expect(Date.now() - 1000 * Number(seconds) > DAY).toBe(exitCode === 0);
  });

  it('that backups had paused for longer than the window', async () => {
    const { site } = await oldSite();
    await site.restore('--for=kubernetes');
    await site.backUp();
    await expectUnmetWindow(
      site,
      'nothing was backed up for 1d',
      'backup verify STORE --window=23h --max-age=25h',
    );
    await site.succeed('backup verify STORE --window=25h --max-age=25h');
    await site.succeed(`backup list ${site.store} --max-age=1h`);
  });
});

it('a verification ends the warnings also if the branch point is compacted', async () => {
  const { site } = await oldSite();
  for (let left = 9; left > 0; left--) await site.member.put(`/dropped/${left}`, 'x');
  await site.backUp();
  await site.restore('--rev=4');
  await site.member.put('/a', 'y');
  await site.member.client.kv.compact({ revision: 5, physical: true });
  await site.backUp();
  await site.succeed('backup verify STORE');
  expect(await warningsOf(site)).toEqual([]);
});

it('a restore names a file of each cluster, if an earlier id comes back empty', async () => {
  const { site } = await oldSite();
  await site.restore('--initial-cluster-token=new');
  const good = await newBackup(site);
  await site.replaceBy();
  const empty = await newBackup(site);
  expect((await site.restore('')).stderr).toMatch(new RegExp(`${good}.*\n.*${empty}`));
});

it('without a verification, the warnings end with the second backup', async () => {
  const { site } = await oldSite();
  await site.restore('--for=kubernetes');
  await writeAndBackUp(site);
  await writeAndBackUp(site);
  expect(await warningsOf(site)).toEqual([]);
});

it('the alarms of a cluster that came back empty last until it is restored', async () => {
  const { site, old } = await oldSite();
  await site.replaceBy();
  for (let left = 3; left > 0; left--) await writeAndBackUp(site);
  await expectUnmetWindow(site, 'come back empty');
  expect(await site.run('get /d --from=STORE')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('--timeline=1'),
  });
  expect((await site.succeed(`backup list ${site.store}`)).stderr).toContain(old.file.name);
  await site.restore('--timeline=1 --rev=4');
  await site.backUp();
  await site.succeed(WINDOW);
  expect((await site.backUp()).stderr).toBe('');
  expect(await warningsOf(site)).toEqual([]);
});

it('the warning of deleted keys lasts until as many are back', async () => {
  const { site } = await oldSite();
  await site.member.client.kv.deleteRange({ key: '/', rangeEnd: '0' });
  await site.backUp();
  await writeAndBackUp(site);
  expect(await warningsOf(site)).toHaveLength(2);
  for (const key of ['/a', '/b']) await site.member.put(key, 'x');
  await site.backUp();
  expect(await warningsOf(site)).toEqual([]);
});
