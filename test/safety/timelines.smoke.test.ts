/** After a restore, one revision stands for two changes. Commands use that of the right timeline. */

import { describe, expect, it } from 'vitest';
import { Site } from '../commands/timelines/site.js';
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
