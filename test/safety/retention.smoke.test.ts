/** The commands hand their flags to the rules, which the tests in `tools/backup/window` check. */

import { expect, it } from 'vitest';
import { makeDueBackup } from '../../src/server/backup/due-backup.js';
import { memberSource } from '../../src/tools/backup/snapshot-source.js';
import { jsonLines, Site } from '../commands/timelines/site.js';

async function revisionsOf(site: Site): Promise<number[]> {
  const { stdout } = await site.succeed(`backup list ${site.store} -w=json`);
  return jsonLines(stdout).map(({ revision }) => revision);
}

async function writeAndBackUp(site: Site, ...flagsOfEach: string[]): Promise<void> {
  for (const flags of flagsOfEach) {
    await site.member.put('/k', 'v');
    await site.backUp(flags);
  }
}

it('backups stay for a dry run, a window, a rule or a tag, and the latest always stays', async () => {
  const site = await Site.start();
  const prune = async (flags: string) => {
    await site.succeed(`backup prune ${site.store} ${flags}`);
    return revisionsOf(site);
  };
  await writeAndBackUp(site, '--tag=upgrade', '', '', '--keep=last:1 --keep-within=1h');
  expect(await prune('--keep=last:1 --dry-run')).toEqual([2, 3, 4, 5]);
  expect(await prune('--keep=last:1 --keep-within=1h')).toEqual([2, 3, 4, 5]);
  expect(await prune('--keep=last:2')).toEqual([2, 4, 5]);
  await writeAndBackUp(site, '--keep=last:1');
  expect(await revisionsOf(site)).toEqual([2, 6]);
});

it('the backups on both sides of a restore stay', async () => {
  const site = await Site.start();
  await writeAndBackUp(site, '', '', '');
  await site.restore('--rev=2');
  await writeAndBackUp(site, '', '', '--keep=last:1');
  expect(await revisionsOf(site)).toEqual([4, 3, 5]);
});

it("a server's own backup keeps a window beside its rules", async () => {
  const site = await Site.start();
  const backUp = async (keep: string, keepWithin: string) => {
    await site.member.put('/k', 'v');
    const unset = { schedule: '', recipientsFile: '', passphraseFile: '' };
    await makeDueBackup({
      config: { ...unset, to: site.store, keep, keepWithin, compression: 'gzip' },
      source: await memberSource(site.member.client, () => ({})),
      // No stored backup is as late as this, so a new one is made.
      due: Date.UTC(9999, 0),
      signal: new AbortController().signal,
      report() {},
    });
    return revisionsOf(site);
  };
  await backUp('', '');
  expect(await backUp('last:1', '1h')).toEqual([2, 3]);
  expect(await backUp('last:2', '')).toEqual([3, 4]);
});
