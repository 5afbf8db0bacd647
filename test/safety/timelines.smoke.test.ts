/** After a restore, one revision stands for two changes. Commands use that of the right timeline. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Site } from '../commands/timelines/site.js';
import { until } from '../support/until.js';
import { CHECKPOINT, linkTo, makeMirror, SAME_ID, server } from '../tools/cluster/mirror/scene.js';
import { expectRefusal } from './support.js';

/** Both timelines share the revisions up to 3, and only the store has the history. */
async function restoredSite(laterWrites: number): Promise<Site> {
  const site = await Site.start();
  await site.member.put('/k', 'shared');
  await site.follow(async () => {
    await site.member.put('/typo', 'x');
    for (const key of ['/k', '/dropped', '/dropped']) await site.member.put(key, 'dropped');
  });
  expect((await site.restore('--rev=3')).exitCode).toBe(0);
  for (let left = laterWrites; left > 0; left--) await site.member.put('/k', 'present');
  await site.backUp();
  await site.member.client.kv.compact({ revision: await site.revision() });
  return site;
}

describe.each([
  ['is behind', 2],
  ['has passed', 8],
])('if a restored cluster %s its old revision', (_, laterWrites) => {
  it('reads and restores use its timeline, unless another is named', async () => {
    const site = await restoredSite(laterWrites);
    const read = async (flags: string) =>
      (await site.succeed(`get /k --print-value-only ${flags}`)).stdout.trim();
    expect(await read('--rev=2 --context=prod')).toBe('shared');
    expect(await read('--rev=4 --context=prod')).toBe('present');
    expect(await read('--from=STORE')).toBe('present');
    expect(await read('--rev=4 --from=STORE --timeline=1')).toBe('dropped');
    for (const [flags, value] of Object.entries({
      '--rev=4 --timeline=1': 'dropped',
      '--rev=4 --timeline=2': 'present',
      '': 'present',
    })) {
      expect(await site.restore(flags)).toMatchObject({ exitCode: 0 });
      expect(await site.keys(), flags).toEqual({ '/k': value, '/typo': 'x' });
    }
    expect(await site.restore('--timeline=1')).toMatchObject({ exitCode: 0 });
    expect(await site.keys()).toMatchObject({ '/k': 'dropped', '/dropped': 'dropped' });
  });

  it('writes take back a shared change, but neither use nor undo a dropped one', async () => {
    const site = await restoredSite(laterWrites);
    const revert = 'revert --timeline=1 --overwrite --yes --context=prod';
    expectRefusal(await site.run(`${revert} --rev=4`), 'the cluster is on timeline 2');
    expectRefusal(await site.run('undelete /dropped --from=STORE --context=prod'), '--timeline=1');
    await site.succeed(`${revert} --rev=3`);
    expect(await site.keys()).toEqual({ '/k': 'present' });
    const { stdout } = await site.succeed('cp /k /copy --context=prod -w=json');
    expect(JSON.parse(stdout).undo).toContain('--timeline=2');
  });
});

it('a revert takes no value from a snapshot that differs from the cluster only in values', async () => {
  const site = await Site.start();
  const [base, dropped, present] = [site.newPath(), site.newPath(), site.newPath()];
  await site.member.save(base);
  for (const [value, path] of Object.entries({ dropped, present })) {
    const directory = site.newPath();
    await site.succeed(`snapshot restore ${base} --data-dir=${directory}`);
    await site.replaceBy(directory);
    for (const version of [1, 2]) await site.member.put('/k', `${value} ${version}`);
    await site.member.save(path);
  }
  await site.member.client.kv.compact({ revision: 3 });
  const revert = `revert /k --rev=3 --yes ${site.member.endpoints}`;
  expectRefusal(await site.run(`${revert} --from=${dropped}`), 'disagree about');
  await site.succeed(`${revert} --from=${present}`);
  expect(await site.keys()).toEqual({ '/k': 'present 1' });
});

async function expectTwoTimelines(site: Site): Promise<void> {
  for (const [timeline, value] of Object.entries({ 1: 'dropped', 2: 'present' })) {
    const { stdout } = await site.succeed(`get /k --rev=3 --from=STORE --timeline=${timeline}`);
    expect(stdout).toBe(`/k\n${value}\n`);
  }
}

describe('a restore that neither the revision nor the Raft index shows', () => {
  async function restoreAndOvertake(site: Site): Promise<void> {
    expect((await site.restore('--rev=2')).exitCode).toBe(0);
    for (let left = 10; left > 0; left--) await site.member.del('/none');
    for (const key of ['/k', '/later']) await site.member.put(key, 'present');
  }

  it.each([false, true])('is found in the stored changes (public key: %s)', async (isEncrypted) => {
    const site = await Site.start(isEncrypted);
    await site.member.put('/k', 'shared');
    await site.follow(() => site.member.put('/k', 'dropped'));
    await restoreAndOvertake(site);
    await site.backUp();
    await expectTwoTimelines(site);
  });

  it.each<[string, (site: Site) => Promise<unknown>]>([
    ['full', (site) => site.backUp()],
    ['continuous', (site) => site.follow(() => site.member.put('/last', 'x'))],
  ])('is found in the last snapshot by a %s backup', async (_, backUp) => {
    const site = await Site.start();
    for (const value of ['shared', 'dropped']) await site.member.put('/k', value);
    await site.backUp();
    await restoreAndOvertake(site);
    await backUp(site);
    await expectTwoTimelines(site);
  });
});

it('an undo is refused after a restore that no backup has recorded yet', async () => {
  const site = await Site.start();
  for (const value of '23456') await site.member.put('/k', value);
  await site.backUp();
  await site.member.put('/lost', 'x');
  const undo = 'revert --rev=7 --timeline=1';
  await site.succeed(`${undo} --context=prod --dry-run`);
  await site.restore('');
  await site.member.put('/order', 'paid');
  expectRefusal(await site.run(`${undo} --context=prod --yes`), 'seems to have been restored');
  expectRefusal(await site.run(`${undo} ${site.member.endpoints} --yes`), /timeline/);
  expect(await site.keys()).toEqual({ '/k': '6', '/order': 'paid' });
});

it('a cluster that has come back empty is not restored until that is accepted', async () => {
  const site = await Site.start();
  for (const key of ['/a', '/b', '/c']) await site.member.put(key, 'x');
  await site.backUp();
  await site.replaceBy();
  await site.member.put('/new', 'x');
  await site.backUp();
  const restore = `backup restore STORE --data-dir=${site.newPath()}`;
  for (const line of [restore, 'backup verify STORE --drill'])
    expectRefusal(await site.run(line), 'has come back empty');
  await site.succeed('backup verify STORE --accept-reset');
  await site.succeed(restore);
});

async function timeOfNewBackup(site: Site): Promise<string> {
  const { startedAt, durationMillis } = JSON.parse((await site.backUp('-w=json')).stdout);
  return new Date(Date.parse(startedAt) + durationMillis).toISOString();
}

it('a restore takes the state of --time, and for Kubernetes reuses no revision', async () => {
  const site = await Site.start();
  await site.member.put('/k', 'wanted');
  const time = await timeOfNewBackup(site);
  for (const reached of [1e9, 2e9]) {
    await site.member.put('/k', 'later');
    await site.backUp();
    expect(await site.restore(`--time=${time} --for=kubernetes`)).toMatchObject({ exitCode: 0 });
    expect(await site.keys()).toEqual({ '/k': 'wanted' });
    expect(await site.revision()).toBeGreaterThan(reached);
  }
});

it('a mirror resumes from its source, but not from one with another history', async () => {
  const [source, restored, copy] = [await server(SAME_ID), await server(SAME_ID), await server()];
  const flags = [CHECKPOINT, '--once', '--delete-extra'];
  await source.change('a/1=1', 'a/2=2');
  await restored.change('a/1=1', 'a/2=other', 'a/1');
  await makeMirror(source, copy, ...flags);
  const revision = await copy.revision();
  expectRefusal(await makeMirror(restored, copy, ...flags), 'another history');
  expect(await copy.revision()).toBe(revision);
  await source.change('a/3=3');
  await makeMirror(source, copy, ...flags);
  expect(await copy.contents()).toEqual(['a/1=1', 'a/2=2', 'a/3=3']);
});

it('a standby copies a restored source again, although it ends with the same change', async () => {
  const [source, restored] = [await server(SAME_ID), await server(SAME_ID)];
  const link = await linkTo(source);
  const standby = await server([`--follow=${link.endpoint}`]);
  const untilCopied = (contents: string) =>
    until(`the standby has ${contents}`, async () => `${await standby.contents()}` === contents);
  await untilCopied('');
  await source.change('a/k=dropped', 'a/last=same');
  await restored.change('a/k=present', 'a/last=same');
  await untilCopied('a/k=dropped,a/last=same');
  link.switchTo(restored.endpoint);
  await restored.change('a/next=x');
  await until('the standby goes on', async () => (await standby.contents()).length === 3);
  expect(await standby.contents()).toEqual(await restored.contents());
});

it.each([
  ['a lower revision', ['a/k=1'], SAME_ID, 'gone back'],
  ['another id', ['a/k=1', 'a/k=2', 'a/k=3'], [], 'its id has changed'],
  ['another value', ['a/k=1', 'a/k=other', 'a/k=3'], SAME_ID, 'another history'],
])('a running mirror ends if its source comes back with %s', async (_, changes, flags, reason) => {
  const [source, restored, copy] = [await server(SAME_ID), await server(flags), await server()];
  await source.change('a/k=1', 'a/k=2');
  await restored.change(...changes);
  const link = await linkTo(source);
  const mirror = makeMirror(link, copy, CHECKPOINT, '--delete-extra');
  await until('the key is copied', async () => (await copy.contents()).length === 1);
  link.switchTo(restored.endpoint);
  expectRefusal(await mirror, reason);
  expect(await copy.contents()).toEqual(['a/k=2']);
});

it('a continuous backup does not skip a full backup that a restore has dropped', async () => {
  const site = await Site.start();
  await site.follow(() => site.member.put('/k', 'shared'));
  await site.member.put('/k', 'dropped');
  await site.backUp();
  await site.restore('--rev=2');
  for (const key of ['/k', '/later']) await site.member.put(key, 'present');
  await site.follow(() => site.member.put('/last', 'x'));
  await expectTwoTimelines(site);
});

it('a time that a restore has dropped is not answered with the restored state', async () => {
  const site = await Site.start();
  await site.member.put('/k', 'shared');
  await site.follow(() => site.member.put('/k', 'dropped'));
  const time = await timeOfNewBackup(site);
  await site.restore('--rev=2');
  await site.follow(() => site.member.put('/k', 'present'));
  await site.member.client.kv.compact({ revision: 3 });
  expectRefusal(await site.run(`get /k --time=${time} --context=prod`), 'is not on timeline 2');
});

it.each([
  ['is ahead of the cluster', ['/k', '/k', '/k', '/k'], 'has not reached'],
  ['lacks a key that the cluster had by then', ['/stray'], 'disagree about'],
])('a revert takes nothing from a snapshot that %s', async (_, keys, reason) => {
  const site = await Site.start();
  const dropped = site.newPath();
  await site.backUp();
  await site.restore('');
  for (const key of keys) await site.member.put(key, 'x');
  await site.member.save(dropped);
  await site.restore('');
  for (const key of ['/k', '/k', '/k']) await site.member.put(key, 'x');
  await site.member.client.kv.compact({ revision: 4 });
  const revert = `revert --rev=2 --overwrite --yes --from=${dropped} ${site.member.endpoints}`;
  expectRefusal(await site.run(revert), reason);
  expect(await site.revision()).toBe(4);
});

it('a revision that a bump has skipped is not restored from the abandoned timeline', async () => {
  const site = await Site.start();
  await site.member.put('/k', 'shared');
  await site.follow(() => site.member.put('/k', 'dropped'));
  await site.restore('--rev=2 --for=kubernetes');
  await site.backUp();
  const restore = `backup restore STORE --timeline=2 --data-dir=${site.newPath()}`;
  expectRefusal(await site.run(`${restore} --rev=3`), 'revision 3');
  await site.succeed(`${restore} --rev=2`);
});

it('the same revision of another timeline does not stand in for a damaged backup', async () => {
  const site = await Site.start();
  for (const value of ['shared', 'dropped']) await site.member.put('/k', value);
  await site.backUp();
  await site.restore('--rev=2');
  await site.member.put('/k', 'present');
  const path = join(site.store, JSON.parse((await site.backUp('-w=json')).stdout).file.name);
  await writeFile(path, (await readFile(path)).fill(0));
  const restore = `backup restore STORE --data-dir=${site.newPath()}`;
  expectRefusal(await site.run(restore), 'damaged');
  await site.succeed(`${restore} --timeline=1`);
});
