import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { writeManifest } from '../../../src/tools/backup/catalog.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { StoreError } from '../../../src/tools/stores/store.js';
import { readChains } from '../../tools/backup/support.js';
import { jsonLines, Site } from './site.js';

/**
 * A continuous backup stores revisions 2 to 9, for a public key. The next full backup comes when the
 * cluster has passed its old revision and Raft index, so its writer has no proof of a restore.
 * @param restored the revision to which the cluster is restored in between, if any
 */
async function siteAfterPause(restored?: number): Promise<Site> {
  const site = await Site.start(true);
  const putMany = async (prefix: string, count: number) => {
    for (let at = 0; at < count; at++) await site.member.put(`${prefix}${at}`, 'x');
  };
  await site.follow(() => putMany('/old/', 8));
  if (restored !== undefined) await site.restore(`--rev=${restored}`);
  await putMany('/new/', 12);
  // A lease takes a Raft entry, but no revision.
  for (let left = 3; left > 0; left--) await site.member.client.lease.grant({ TTL: 600 });
  await outliveOldBackups(site);
  return site;
}

async function outliveOldBackups(site: Site): Promise<void> {
  await site.backUp();
  await site.follow(() => site.member.put('/later', 'x'));
  // The retention period counts back from the newest backup.
  await setTimeout(2100);
  await site.backUp();
}

const prune = (site: Site) => site.succeed(`backup prune ${site.store} --keep-within=1s`);

async function oldestRevision(site: Site): Promise<number> {
  return jsonLines((await site.succeed(`backup list ${site.store} -w=json`)).stdout)[0].revision;
}

describe('pruning', () => {
  it('keeps the evidence of a restore that only the private key shows', async () => {
    const site = await siteAfterPause(2);
    await prune(site);
    const before = await site.keys();
    const { stderr } = await site.run('revert --rev=9 --timeline=1 --context=prod --yes');
    expect(await site.keys()).toEqual(before);
    expect(stderr).toMatch(/^Error: .*timeline 1/m);
    await site.succeed('revert --rev=9 --timeline=2 --context=prod --yes');
  });

  it('needs no check if the stored changes reach the next backup', async () => {
    const site = await Site.start(true);
    await site.follow(() => site.member.put('/old', 'x'));
    await outliveOldBackups(site);
    await prune(site);
    expect(await oldestRevision(site)).toBeGreaterThan(1);
  });

  it('removes the backup before a pause once a check has ruled out a restore', async () => {
    const site = await siteAfterPause();
    expect((await prune(site)).stdout).toContain('"backup verify"');
    await site.succeed('backup verify STORE');
    await prune(site);
    expect(await oldestRevision(site)).toBeGreaterThan(1);
  });
});

describe('pruning of a store whose timelines have no recorded numbers', () => {
  async function unnumberedSite(): Promise<Site> {
    const site = await siteAfterPause(8);
    const store = await openStore(site.store);
    for (const { manifest } of await readChains(store))
      await writeManifest(store, { ...manifest, timeline: undefined });
    return site;
  }

  it('keeps their numbers', async () => {
    const site = await unnumberedSite();
    await prune(site);
    expect(await oldestRevision(site)).toBeGreaterThan(1);
    expect((await site.succeed('get /new/0 --from=STORE --timeline=2')).stdout).toBe('/new/0\nx\n');
    expect((await site.run('get /new/0 --from=STORE --timeline=1')).exitCode).toBe(1);
  });

  it('warns of a number that it could not write, also if it then fails', async () => {
    const site = await unnumberedSite();
    const failure = new StoreError('the disk has failed', undefined);
    for (const method of ['create', 'removeBackup'] as const) {
      const spy = vi.spyOn(DirectoryStore.prototype, method).mockRejectedValue(failure);
      onTestFinished(() => spy.mockRestore());
    }
    const { stderr } = await site.run(`backup prune ${site.store} --keep-within=1s`);
    expect(stderr).toMatch(/timeline 2 .*lower number.*\nError: .*the disk has failed/);
  });

  it('goes on with a warning if no manifest can be written', async () => {
    const site = await unnumberedSite();
    const write = vi.spyOn(DirectoryStore.prototype, 'create');
    write.mockRejectedValue(new StoreError('it is locked', undefined, 'locked'));
    onTestFinished(() => write.mockRestore());
    expect((await prune(site)).stderr).toMatch(/timeline 2 .*lower number.*it is locked/);
    expect(await oldestRevision(site)).toBeGreaterThan(1);
  });
});

it('a timeline stays whole without the backup that joined its parts', async () => {
  const site = await Site.start();
  const restoreInPlace = async (): Promise<void> => {
    const path = site.newPath();
    await site.member.save(path);
    await site.restoreSnapshot(path);
  };
  const timelines = async () =>
    jsonLines((await site.succeed(`backup list ${site.store} -w=json`)).stdout).map(
      ({ timeline }) => timeline,
    );
  await site.member.put('/a', 'x');
  await restoreInPlace();
  await site.backUp();
  for (const key of ['/b', '/c', '/d']) await site.member.put(key, 'x');
  const { name } = JSON.parse((await site.backUp('-w=json')).stdout);
  // This restore drops nothing, but leaves a Raft log that is too short for the revisions above.
  await restoreInPlace();
  await site.member.del('/none');
  await site.backUp();
  expect(await timelines()).toEqual([1, 1, 1]);
  for (const file of await readdir(site.store))
    if (file.startsWith(name)) await rm(join(site.store, file));
  expect(await timelines()).toEqual([1, 1]);
});
