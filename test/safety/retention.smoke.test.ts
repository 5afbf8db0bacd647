/** The commands hand their flags to the rules, which the tests in `tools/backup/window` check. */

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { retentionOf } from '../../src/cli/backup/keep-flags.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { startPrivateServer } from '../../src/server/private-server.js';
import * as purging from '../../src/storage/wal/purge.js';
import { startEtcd } from '../../src/testing.js';
import { makeDueBackup } from '../../src/tools/backup/making/due-backup.js';
import { parseKeepRules } from '../../src/tools/backup/retention/policy.js';
import { recordedWindow } from '../../src/tools/backup/retention/recovery-window.js';
import { judgeBackups } from '../../src/tools/backup/retention/retention.js';
import { numbersToRecord } from '../../src/tools/backup/retention/timeline-numbers.js';
import { memberSource } from '../../src/tools/files/snapshots/snapshot-source.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { jsonLines, Site } from '../commands/timelines/site.js';
import { stopCommands } from '../support/stop-commands.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { readChains } from '../tools/backup/support.js';
import { backup, DAY, listing, nameOf, timeOf } from '../tools/backup/window/listing.js';
import { expectRefusal, succeed } from './support.js';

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
  const backUp = async (...flags: string[]) => {
    await site.member.put('/k', 'v');
    const parsed = parseServerConfig([`--backup-to=${site.store}`, ...flags], {}, () => '');
    if (parsed.kind === 'exit') throw new Error(parsed.stderr);
    await makeDueBackup({
      config: parsed.config.backup ?? expect.fail('the flags ask for no backups'),
      source: await memberSource(site.member.client, () => ({})),
      // No stored backup is as late as this, so a new one is made.
      due: Date.UTC(9999, 0),
      startMember: startPrivateServer,
      signal: new AbortController().signal,
      report() {},
    });
    return revisionsOf(site);
  };
  await backUp();
  expect(await backUp('--backup-keep=last:1', '--backup-keep-within=1h')).toEqual([2, 3]);
  expect(await backUp('--backup-keep=last:2')).toEqual([3, 4]);
});

it('each --keep flag becomes its own rule, and repeated flags add up', () => {
  const retention = retentionOf({
    keep: ['2h:7', '2d:8'],
    'keep-within': ['1s', '3s', '2s'],
    'keep-last': '1',
    'keep-hourly': '2',
    'keep-daily': '3',
    'keep-weekly': '4',
    'keep-monthly': '5',
    'keep-yearly': '-1',
  });
  expect(retention?.rules.map(({ text }) => text).join()).toBe(
    '2h:7,2d:8,last:1,1h:2,1d:3,1w:4,1M:5,1y:unlimited',
  );
  expect(retention?.rules.at(-1)?.count).toBe(Infinity);
  expect(retention?.withinMillis).toBe(3000);
});

it('a continuous backup keeps a window beside its rules', async () => {
  const site = await Site.start();
  await writeAndBackUp(site, '', '');
  // After a compaction, the stored backups cannot be extended.
  await site.member.compact();
  const following = succeed(
    `backup follow --to=${site.store} --keep=last:1 --keep-within=1h --interval=10ms ${site.member.endpoints}`,
  );
  const store = await openStore(site.store);
  const untilStored = (revision: number) =>
    until(`revision ${revision} is stored`, async () =>
      (await readChains(store)).some(({ end }) => end.revision === revision),
    );
  try {
    await untilStored(4);
    await untilStored(await site.member.put('/k', 'followed'));
  } finally {
    stopCommands();
  }
  await following;
  expect(await revisionsOf(site)).toEqual([2, 3, 4]);
  expect((await readChains(store)).at(-1)?.windowMillis).toBe(3_600_000);
});

it('pruning removes only what is selected, and neither a checked backup nor other files', async () => {
  const site = await Site.start();
  const prune = `backup prune ${site.store}`;
  await writeAndBackUp(site, '--tag=a');
  await site.succeed('backup verify STORE');
  await writeAndBackUp(site, '--tag=a', '', '');
  const { name } = JSON.parse((await site.backUp('-w=json')).stdout);
  await writeAndBackUp(site, '');
  const others = ['notes.json', 'snapshot.db.zst', '.hidden', `${name}-copy.db.zst`];
  for (const other of others) await writeFile(join(site.store, other), '');
  expectRefusal(await site.run(prune), 'requires --keep-within');
  await site.succeed(`${prune} --tag=a --keep-within=1h`);
  await site.succeed(`${prune} ${name}`);
  expect(await revisionsOf(site)).toEqual([2, 3, 4, 5, 6]);
  expectRefusal(await site.run(`${prune} --tag=a`), 'the last that passed a check');
  expect(await revisionsOf(site)).toEqual([2, 4, 5, 6]);
  await site.succeed(`${prune} --keep=last:1`);
  expect(await revisionsOf(site)).toEqual([2, 6]);
  expect(await readdir(site.store)).toEqual(expect.arrayContaining(others));
});

it('a backup that has failed its check displaces no sound one', async () => {
  const site = await Site.start();
  await writeAndBackUp(site, '', '', '');
  const newest = (await readdir(site.store)).sort().findLast((name) => name.endsWith('.db.zst'));
  const path = join(site.store, `${newest}`);
  await writeFile(path, (await readFile(path)).fill(0));
  expect((await site.run('backup verify STORE')).exitCode).toBe(1);
  await site.succeed(`backup prune ${site.store} --keep=last:1`);
  expect(await revisionsOf(site)).toEqual([3, 4]);
});

it('another cluster in the same store displaces nothing, and is not restored unasked', async () => {
  const site = await Site.start();
  await writeAndBackUp(site, '', '');
  await site.replaceBy(undefined, ['--initial-cluster-token=stray']);
  for (const value of '123') await site.member.put('/stray', value);
  await writeAndBackUp(site, '', '--keep=last:1');
  expect(await revisionsOf(site)).toEqual([2, 3, 6]);
  expectRefusal(await site.restore(''), 'has backups of 2 clusters');
});

it('a member purges no WAL file that its next start needs', async () => {
  const flags = ['--unsafe-no-fsync', '--max-wals=1'];
  const directory = await tempDir();
  const purge = vi.spyOn(purging, 'purgeOldest');
  onTestFinished(() => purge.mockRestore());
  const etcd = await startEtcd({ storage: { directory }, flags });
  onTestFinished(() => etcd.stop());
  // A second WAL file would take 64 MB of writes, so this checks what the purge is told.
  const request = () =>
    purge.mock.calls.find(([, path]) => path === join(directory, 'member', 'wal'))?.[2];
  await until('the WAL is purged', () => request() !== undefined);
  expect(request()?.max).toBe(1);
  expect(request()?.isHeld?.('0000000000000000-0000000000000000.wal')).toBe(true);
});

it.each([
  ['keep', { continues: { backup: nameOf(1), rows: '' } }],
  ['remove', {}],
])('backups stay only while the private key may yet show a restore: %s', (action, fields) => {
  const store = listing([backup(1, 10), backup(2, 20, [], fields), backup(3, 30)]);
  const actions = judgeBackups(store, { rules: [] }).map((verdict) => verdict.action);
  expect(actions).toEqual([action, action, 'keep']);
});

it('a timeline keeps its number when the backups from which it was counted go', () => {
  const store = listing([backup(1, 10), backup(2, 5), backup(3, 6)]);
  const without = (day: number) =>
    numbersToRecord(store, [{ name: nameOf(day), action: 'remove', reason: '' }]);
  expect([...without(1)]).toEqual([[nameOf(2), 2]]);
  expect([...without(3)]).toEqual([]);
});

it.each([
  ['keep', ['a', 'b'], ['a']],
  ['remove', ['a'], ['a', 'b']],
])('a backup gives way only to one that all its keys open: %s', (action, earlier, later) => {
  const store = listing([
    backup(1, 10, [], { key_ids: earlier }),
    backup(2, 20, [], { key_ids: later }),
  ]);
  const rules = parseKeepRules('1y:1') ?? [];
  expect(judgeBackups(store, { rules })[0]?.action).toBe(action);
});

it.each([
  [14, 1],
  [1, 14],
])('of the recorded windows of %i and %i days, the longer one counts', (...days) => {
  const { chains } = listing([backup(1, 10), backup(2, 20)]);
  const recorded = chains.map((chain, at) => ({ ...chain, windowMillis: (days[at] ?? 0) * DAY }));
  expect(recordedWindow(recorded, timeOf(2))).toBe(14 * DAY);
});
