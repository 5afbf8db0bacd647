import { execFileSync } from 'node:child_process';
import { cp, mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import Doctor from '../../../src/commands/doctor.js';
import History from '../../../src/commands/history.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import Salvage from '../../../src/commands/salvage.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import { EMPTY_CONF_STATE } from '../../../src/raft/types.js';
import { rowsOf } from '../../../src/storage/offline/database.js';
import { Snapshotter } from '../../../src/storage/snap/snapshotter.js';
import { encodeV2Store } from '../../../src/storage/snap/v2-store-json.js';
import { readDatabase } from '../../../src/tools/files/database/database.js';
import { salvageMember } from '../../../src/tools/salvage/salvage-member.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import {
  edit,
  flip,
  type MemberPlan,
  type WrittenMember,
  writeMember,
  zeroPage,
} from '../replay/written-member.js';
import { hashOfFiles, keysIn, type SalvageJson } from './support.js';

async function salvage(members: readonly WrittenMember[], ...flags: string[]) {
  const to = join(await tempDir(), 'new');
  const words = [...members.map(({ path }) => path), '--to', to, '-w=json', ...flags];
  const { stdout, stderr, exitCode } = await runCommand(Salvage, words);
  if (stdout === '') throw new Error(`${exitCode} ${stderr}`);
  const report: SalvageJson = JSON.parse(stdout);
  expect(exitCode).toBe(report.losses.length === 0 ? 0 : 7);
  const values = [...(await keysIn(to))]
    .sort()
    .map(([, value]) => value.replace(/\.+$/, ''))
    .join(' ');
  const rows = (bucket: string) => readDatabase(nodeFs, to, (database) => rowsOf(database, bucket));
  const [ids, text] = [report.losses.map(({ id }) => id), JSON.stringify(report.losses)];
  return { ...report, values, ids, text, uncertain: report.uncertain_keys.map(atob), rows, to };
}

/** Entries 11 to 16, and revisions 2 to 7. Two values fill a page, and each some sectors. */
const PUTS = [1, 2, 3, 4, 5, 6].map((n) => `put /${n} v${n}${'.'.repeat(1700)}`);
const ALL = 'v1 v2 v3 v4 v5 v6';
const PROVED = { verdict: 'proved', values: ALL, start_revision: 7, unchecked_revision: 0 };
const alone = async (requests: readonly string[], plan: MemberPlan) =>
  salvage([await writeMember(requests, plan)]);
const zeroSector = (path: string, text: string) =>
  edit(path, text, (bytes, at) => bytes.fill(0, at + 10, at + 1100));

describe('a lone member', () => {
  it.each([
    {},
    { applied: 0 },
    { applied: 13 },
    { applied: 13, commit: 14 },
    { skipped: [15, 16] },
  ])('is proved by its whole log: %j', async (plan) => {
    expect(await alone(PUTS, plan)).toMatchObject({ ...PROVED, keys: 6, notes: [], uncertain: [] });
  });

  it('is unchecked before its log, and is not called exact then', async () => {
    const member = await writeMember(PUTS, { logFrom: 13, applied: 14 });
    expect(await salvage([member])).toMatchObject({
      ...PROVED,
      verdict: 'unchecked',
      unchecked_revision: 3,
      proved: ['4 keys are confirmed by the log'],
      unchecked_keys: ['/1', '/2'].map(btoa),
    });
    const { stdout } = await runCommand(Salvage, [member.path, '--to', `${member.path}.new`]);
    expect(stdout).toContain('keep the original');
    expect(stdout).not.toContain('nothing is lost');
  });

  it('goes on with the values and leases of its database, and drops what is compacted', async () => {
    const requests = [
      'put /a 1',
      'grant 5',
      'put /l l 5',
      'was 1 /a 2',
      'was 1 /a no',
      'was 2 /a 3',
      'revoke 5',
      'put /b b',
      'compact 7',
    ];
    const report = await alone(requests, { applied: 13 });
    expect(report).toMatchObject({ verdict: 'proved', values: '3 b', revision: 7 });
    expect(await report.rows('key')).toHaveLength(2);
  });

  it.each([1, 12])(
    'gets skipped writes back, and keeps later updates (log from %i)',
    async (logFrom) => {
      const requests = [
        'put /gone x',
        'put /a a',
        'put /b b',
        'del /gone',
        'put /c old',
        'if 4 /c c',
      ];
      const report = await alone(requests, { logFrom, skipped: [13, 14] });
      expect(report).toMatchObject({
        values: 'a b c',
        ids: ['entries'],
        exact_revision: 0,
        uncertain: ['/b', '/gone'],
      });
    },
  );

  it('is not proved if its clients have seen other revisions than the log leads to', async () => {
    const updates = (first: number, count: number) => [
      'put /a 0',
      ...Array.from({ length: count }, (_, n) => `if ${first + n} /a ${n + 1}`),
    ];
    expect(await alone(updates(2, 9), { applied: 0 })).toMatchObject({
      verdict: 'proved',
      values: '9',
    });
    expect(await alone(updates(3, 8), { applied: 0 })).toMatchObject({
      verdict: 'unchecked',
      values: '0',
    });
    expect(await alone(updates(3, 9), { applied: 0 })).toMatchObject({
      ids: ['entries'],
      values: '9',
    });
    for (const [applied, verdict] of [
      [11, 'unchecked'],
      [12, 'proved'],
    ] as const) {
      const member = await writeMember(['put /a first', 'if 9 /a second'], { applied });
      await flip(member.database, 'first');
      expect(await salvage([member])).toMatchObject({ verdict, values: 'first' });
    }
    const madeUp = [...updates(50, 8), 'put /a x', 'if 3 /a y', 'if 99 /a z'];
    expect(await alone(madeUp, { applied: 0 })).toMatchObject({
      verdict: 'unchecked',
      values: 'y',
    });
  });

  it('loses a damaged entry only if its database lacks it', async () => {
    const [behind, ahead] = [
      await writeMember(PUTS, { applied: 12 }),
      await writeMember(PUTS, { applied: 14 }),
    ];
    for (const { log } of [behind, ahead]) await flip(log, 'v4.');
    expect(await salvage([behind])).toMatchObject({
      values: 'v1 v2 v3 v5 v6',
      exact_revision: 4,
      uncertain: ['/5', '/6'],
      text: expect.stringContaining('entry 14 of'),
      unchecked_keys: ['/1', '/2', '/3'].map(btoa),
    });
    expect(await salvage([ahead])).toMatchObject({ values: ALL, ids: [] });
  });

  it('gets the rows of a lost page from its log', async () => {
    const member = await writeMember([...PUTS, 'del /3'], { logFrom: 12 });
    await zeroPage(member.database, 'v4.');
    expect(await salvage([member])).toMatchObject({
      values: 'v1 v2 v4 v5 v6',
      ids: [],
      start_revision: 8,
      uncertain: [],
    });
  });

  it('loses only the revisions of its damaged pages, and not those between them', async () => {
    const member = await writeMember([...PUTS, ...PUTS.map((each) => each.replace('v', 'w'))], {
      logFrom: 22,
    });
    for (const value of ['v3.', 'w3.']) await zeroPage(member.database, value);
    const report = await salvage([member]);
    expect(report.text.match(/\d+ to \d+/g)).toEqual(['3 to 5', '9 to 11']);
    expect(report).toMatchObject({
      values: 'w1 w2 w5 w6',
      used: [`the sound pages of ${member.database}`],
      key_counts: { confirmed: 1, unchecked: 3 },
      unchecked_revision: 12,
    });
  });

  it('takes lost pages from an older state, also rows that its log compacts later', async () => {
    const requests = [...PUTS, 'put /3 w3', 'compact 8', 'put /hole in-the-hole', 'put /z z'];
    const [member, backup] = [
      await writeMember(requests, { logFrom: 13 }),
      await writeMember(requests, { applied: 13 }),
    ];
    await zeroPage(member.database, 'v1.');
    const flags = ['--backup', backup.database];
    const used = [`the backup ${backup.database}, up to entry 13`, 'entries 14 to 20 of the log'];
    const values = 'v1 v2 w3 v4 v5 v6 in-the-hole z';
    expect(await salvage([member], ...flags)).toMatchObject({ values, ids: [], used });
    await flip(member.log, 'in-the-hole');
    expect(await salvage([member], ...flags)).toMatchObject({
      values,
      ids: [],
      used: [
        `the sound pages of ${member.database}`,
        `the backup ${backup.database} with the log, up to entry 18`,
      ],
    });
  });

  it('does without damaged pages that have no more than its log', async () => {
    const member = await writeMember(PUTS);
    await zeroPage(member.database, 'consistent_index');
    expect(await salvage([member])).toMatchObject({
      ...PROVED,
      used: ['entries 1 to 16 of the log'],
    });
  });

  it('keeps the revisions that its clients saw after a skipped entry, also behind a compaction', async () => {
    const member = await writeMember(
      ['put /a 1', 'put /b b', 'put /a 2', 'put /a 3', 'compact 4'],
      { skipped: [12] },
    );
    expect(await salvage([member])).toMatchObject({
      values: '3 b',
      ids: ['entries'],
      used: [member.database],
    });
    const late = await writeMember(['put /b b', 'put /a 1', 'put /a 2', 'put /c c', 'compact 5'], {
      skipped: [11, 13, 14],
    });
    expect(await salvage([late])).toMatchObject({ values: '2 b c', ids: ['entries'] });
  });

  it("corrects a row that is no key's last", async () => {
    const member = await writeMember(['put /z z', 'put /a first', 'put /a second', 'put /b b'], {
      logFrom: 12,
    });
    await flip(member.database, 'first');
    const { rows, ...report } = await salvage([member]);
    expect(report).toMatchObject({ values: 'second b z', ids: [], revision: 5 });
    expect(`${await rows('key')}`).toContain('first');
  });

  it('leaves compacted rows to the first start only if its entries add little', async () => {
    const count = async (last: string, plan = { applied: 16 }) =>
      (await (await alone([...PUTS, last, 'compact 8'], plan)).rows('key')).length;
    expect([await count('put /1 small'), await count(PUTS[0] ?? '')]).toEqual([7, 6]);
  });

  it('names an entry that cannot be decoded, and the keys of the v2 store', async () => {
    expect(await alone(['put /a a', 'garbage', 'put /b b'], { applied: 11 })).toMatchObject({
      values: 'a b',
      exact_revision: 2,
      uncertain: ['/b'],
      text: expect.stringContaining('"entry 12 of the log cannot be read'),
    });
    expect(await alone(['put /a a', 'v2'], {})).toMatchObject({
      ids: ['v2-store'],
      start_revision: 2,
    });
  });

  const USERS = ['user root r', 'user guest g', 'role root', 'give root root', 'enable'];

  it.each([
    ['3.4.0', 'v', ['entries']],
    ['3.5.0', '', ['entries']],
    ['3.7.0', '', []],
  ])(
    'of %s gets "%s" from a request that only some releases permit',
    async (version, values, ids) => {
      const requests = [`version ${version}`, ...USERS, 'nested guest /k v'];
      expect(await alone(requests, { applied: 0 })).toMatchObject({ values, ids });
    },
  );

  it('does not say that authentication is off if its log enables it', async () => {
    expect((await alone(['put /a a', ...USERS], { applied: 0, logFrom: 11 })).ids).not.toContain(
      'authentication',
    );
  });

  it.each([
    ['authentication', 'authUsers', ['authentication', 'entries', 'authentication']],
    ['leases', 'lease', ['leases', 'entries']],
  ])('doubtfulKeys the entries after a database that has lost its %s', async (_, bucket, ids) => {
    const member = await writeMember(PUTS, { logFrom: 12, applied: 14 });
    await edit(member.database, bucket, (bytes, at) =>
      bytes.fill('x', at + bucket.length - 1, at + bucket.length),
    );
    expect(await salvage([member])).toMatchObject({
      values: ALL,
      ids,
      exact_revision: 5,
      uncertain: ['/5', '/6'],
    });
  });

  it('does not name a key without its lease that a later entry has written', async () => {
    const member = await writeMember(
      ['grant 4', 'put /a a 4', 'put /b b 4', 'put /c c', 'put /b new'],
      { logFrom: 14, applied: 14 },
    );
    await edit(member.database, 'lease', (bytes, at) => bytes.fill('x', at + 4, at + 5));
    expect((await salvage([member])).text.match(/\S+(?= has lost its lease)/g)).toEqual(['/a']);
  });

  it('names the keys that depend on a revision that their key never had', async () => {
    const member = await writeMember(['put /a 1', 'if 9 /a 2', 'put /b b', 'if 3 /b c'], {
      applied: 0,
    });
    expect(await salvage([member])).toMatchObject({
      verdict: 'unchecked',
      unchecked_keys: [btoa('/a')],
    });
    const { stdout } = await runCommand(Salvage, [member.path, '--to', `${member.path}.new`]);
    expect(stdout).toMatch(/keep the original.*1 unchecked .*condition.*Entry 12 names/s);
  });

  it('that has never had a leader has lost nothing', async () => {
    expect(await alone([], { applied: 0, logTo: 1 })).toMatchObject({ ids: [], keys: 0 });
  });

  it('is proved by nothing if its log confirms no row', async () => {
    expect(await alone([...PUTS, 'term 3'], { logFrom: 17 })).toMatchObject({
      proved: [],
      unchecked_revision: 7,
    });
    const member = await writeMember(PUTS);
    expect(await salvage([member])).toMatchObject({
      proved: ['6 keys are confirmed by the log'],
    });
  });

  it('in the format of etcdkit is proved by its checksums', async () => {
    const member = await writeMember(PUTS);
    const own = { ...member, path: (await salvage([member], '--format=etcdkit')).to };
    expect(await salvage([own])).toMatchObject({
      ...PROVED,
      proved: ['6 keys are confirmed by checksums'],
    });
    await flip(join(own.path, 'member', 'snap', 'db.lmdb'), 'v3.');
    expect(await salvage([own])).toMatchObject({
      values: 'v1 v2 v4 v5 v6',
      ids: ['revisions'],
      exact_revision: 2,
      unchecked_revision: 0,
    });
  });

  it('that is unchecked stays so in the format of etcdkit', async () => {
    const member = await writeMember(PUTS, { logFrom: 14 });
    const first = await salvage([member], '--format=etcdkit');
    expect(first).toMatchObject({ verdict: 'unchecked' });
    expect(await salvage([{ ...member, path: first.to }])).toMatchObject({ verdict: 'unchecked' });
  });

  it('gets a changed key back from its log', async () => {
    const member = await writeMember([...PUTS, 'put /key v7', 'put /z v8'], { logFrom: 12 });
    await flip(member.database, '/key');
    expect(await salvage([member])).toMatchObject({
      values: `${ALL} v7 v8`,
      exact_revision: 9,
      uncertain: [],
    });
  });

  it('keeps its leases without the first pages, and else names the keys that never expire', async () => {
    const member = await writeMember(
      ['grant 4', 'put /old o 4', 'grant 5', 'put /lock l 5', ...PUTS],
      { logFrom: 13 },
    );
    await edit(member.database, '', (bytes) => bytes.fill(0, 0, 8192));
    const report = await salvage([member]);
    expect([report.values, (await report.rows('lease')).length]).toEqual([`${ALL} l o`, 2]);
    await zeroPage(member.database, 'consistent_index');
    const { text, rows } = await salvage([member]);
    expect([text.match(/\S+ has lost its lease/g), (await rows('lease')).length]).toEqual([
      ['/old has lost its lease'],
      1,
    ]);
  });

  it('starts above the revisions that its log names, or says that it may not', async () => {
    const plan = { applied: 0, isRestored: true };
    for (const request of ['compact 2000000005', 'if 2000000005 /1 x']) {
      expect((await alone([...PUTS, request], plan)).start_revision).toBeGreaterThan(3e9);
    }
    expect(await alone(PUTS, plan)).toMatchObject({
      values: ALL,
      exact_revision: 0,
      notes: [expect.stringContaining('--bump-revision')],
    });
  });

  it('has only the keys of its log without a database, and counts none for a raised revision', async () => {
    const member = await writeMember(PUTS, { applied: 0, logFrom: 15 });
    const { to, ...report } = await salvage([member]);
    expect(report).toMatchObject({
      values: 'v5 v6',
      ids: ['revisions', 'authentication', 'peers'],
      used: ['entries 15 to 16 of the log'],
    });
    expect(await salvage([{ ...member, path: to }])).toMatchObject({ keys: 2, ids: [] });
    await rm(member.log);
    await expect(salvage([member])).rejects.toThrow('nothing can be salvaged');
  });

  it('goes on from a backup, unless that contradicts its log or may be of another life', async () => {
    const { database } = await writeMember(PUTS, { applied: 14 });
    const member = await writeMember(PUTS, { applied: 0, logFrom: 13 });
    expect(await salvage([member], '--backup', database)).toMatchObject({
      values: ALL,
      exact_revision: 7,
      unchecked_revision: 3,
    });
    const restored = await writeMember(PUTS.slice(4), { applied: 0, isRestored: true });
    expect(await salvage([restored], '--backup', database)).toMatchObject({
      values: ALL,
      ids: ['unconfirmed-backup'],
      exact_revision: 0,
    });
    await flip(database, 'v4.');
    await expect(salvage([member], '--backup', database)).rejects.toThrow('does not match the log');
  });

  it('takes the acknowledged writes from a .broken file, but not over later ones', async () => {
    const before = await writeMember(PUTS);
    await zeroSector(before.log, 'v3.');
    const member = await writeMember([...PUTS.slice(0, 2), 'term 3', 'put /5 later']);
    await cp(before.log, `${member.log}.broken`);
    expect(await salvage([member])).toMatchObject({
      values: 'v1 v2 v4 later v6',
      text: expect.stringContaining('.broken'),
    });
    expect((await runCommand(Doctor, [member.path])).stdout).toContain('.broken');
    await edit(`${member.log}.broken`, 'v3.', (bytes, at) => bytes.fill(0, at));
    expect(await salvage([member])).toMatchObject({
      verdict: 'proved',
      faults: [expect.stringContaining('torn write')],
    });
  });

  it('of which too little is left gets a backup by the steps of the doctor', async () => {
    const { path } = await writeMember(PUTS.slice(4), { applied: 0, isRestored: true });
    await mkdir(join(path, 'lost+found'));
    const backup = (await salvage([await writeMember(PUTS)], '--format=snapshot')).to;
    const { stdout, stderr } = await runCommand(Doctor, [path, '-w=json']);
    expect(stdout, stderr).not.toBe('');
    const { verdicts } = JSON.parse(stdout);
    const [first, install, restore] = verdicts[0].next;
    await runCommand(Salvage, first.command.split(' ').slice(2));
    await rename(
      /move (\S+) away.*the steps after the salvage/.exec(restore.text)?.[1] ?? '',
      `${path}.few`,
    );
    await runCommand(
      SnapshotRestore,
      restore.command.replace('BACKUP.db', backup).split(' ').slice(3),
    );
    execFileSync('sh', ['-c', install.command]);
    expect((await keysIn(path)).size).toBe(6);
  });

  it('shows in its history what only a named log has', async () => {
    const { path, log } = await writeMember(['put /a green', 'put /a purple'], { applied: 11 });
    const { stdout } = await runCommand(History, ['/a', path, '--wal-dir', dirname(log)]);
    expect(stdout).toMatch(/green.*purple/s);
  });
});

describe('a backup with stored changes', () => {
  const REQUESTS = [
    'put /a a',
    'put /b b',
    'if 0 /pod p',
    'put /pod q',
    'put /c c',
    'if 5 /pod r',
    'put /c c',
  ];
  const salvaged = async (
    plan: MemberPlan | WrittenMember,
    stored: number,
    requests = REQUESTS,
    skipped: number[] = [],
  ) => {
    const [member, full, later] = [
      'path' in plan ? plan : await writeMember(requests, plan),
      await writeMember(requests, { applied: 11 }),
      await writeMember(requests, { applied: stored, storedIndex: 11, skipped }),
    ];
    const backup = {
      name: 'store',
      path: full.database,
      extended: { path: later.database },
    };
    const to = join(await tempDir(), 'new');
    const report = await salvageMember({
      fs: nodeFs,
      dataDirectory: member.path,
      to,
      format: 'etcd',
      backup,
    });
    const ids = report.losses.map(({ id }) => id).filter((id) => id !== 'peers');
    return { ...report, ids, values: [...(await keysIn(to)).values()].join(' ') };
  };

  it.each([13, 14, 15, 16, 17])('up to entry %i gets each later entry once', async (stored) => {
    expect(await salvaged({ applied: 0, logFrom: 13 }, stored)).toMatchObject({
      values: 'a b r c',
      revision: 8,
      exactRevision: stored - 9,
      ids: ['unconfirmed-backup'],
    });
  });

  it('that ends before the log leaves a gap', async () => {
    expect(await salvaged({ applied: 0, logFrom: 14 }, 12)).toMatchObject({
      values: 'a b r c',
      ids: ['entries'],
    });
  });

  const LOST = { applied: 0, logFrom: 14 };
  const OLD = ['put /a a', 'put /beat b', 'put /job j'];

  it('is not joined at an entry that only repeats its last put', async () => {
    expect(await salvaged(LOST, 12, [...OLD, 'if 0 /new n', 'put /beat b'])).toMatchObject({
      values: 'a b n',
      ids: ['entries'],
    });
  });

  it('is joined after its last deletion, and after many equal puts', async () => {
    const requests = [
      ...OLD,
      'put /c c',
      'if 0 /job never',
      'del /job',
      ...Array(12).fill('put /beat b'),
    ];
    for (const stored of [16, 27]) {
      expect(await salvaged(LOST, stored, requests)).toMatchObject({
        values: 'a b c',
        revision: 18,
        ids: ['unconfirmed-backup'],
      });
    }
  });

  it('gets a lease from the log that had no key yet', async () => {
    const requests = [...OLD, 'grant 5', 'put /c c', 'put /l l 5'];
    expect(await salvaged(LOST, 15, requests, [14])).toMatchObject({
      values: 'a b j c l',
      ids: ['unconfirmed-backup'],
    });
  });

  it('gives its rows to a damaged database that has later ones', async () => {
    const member = await writeMember(PUTS, { logFrom: 14 });
    await zeroPage(member.database, 'v1.');
    const { used, grades } = await salvaged(member, 14, PUTS);
    expect([used, grades.confirmed]).toEqual([
      [`the sound pages of ${member.database}`, 'the backup store'],
      6,
    ]);
  });

  it('is not used if the log goes on from a database or from the full backup', async () => {
    expect(await salvaged({ applied: 13, logFrom: 13 }, 16)).toMatchObject({
      revision: 8,
      ids: [],
    });
    expect(await salvaged({ applied: 0, logFrom: 12 }, 17)).toMatchObject({ revision: 8, ids: [] });
  });

  it('is used if it has more than the log', async () => {
    expect(await salvaged({ applied: 0, logTo: 15 }, 16)).toMatchObject({
      revision: 7,
      ids: ['later-writes'],
    });
  });
});

describe('the end of a log', () => {
  const tear = (bytes: Buffer, at: number) => bytes.fill(0, at);
  const cut = (bytes: Buffer, at: number) => bytes.subarray(0, at);
  const change = (bytes: Buffer, at: number) => bytes.fill('!', at, at + 1);
  it.each([
    ['a torn write', 14, tear, undefined],
    ['a torn write and no database', 0, tear, 'ends within a record'],
    ['a torn write that the database has', 16, tear, 'the database has all up to 16'],
    ['a cut that the database confirms', 15, cut, undefined],
    ['a cut that it does not', 14, cut, 'ends within a record'],
    ['a wrong checksum', 15, change, 'the end of the log is damaged'],
  ])('with %s', async (_, applied, damage, reason) => {
    const member = await writeMember(PUTS, { applied, commit: 15 });
    await edit(member.log, 'v6.', damage);
    const { ids, text, revision, start_revision } = await salvage([member]);
    expect([ids, start_revision > revision]).toEqual(
      reason ? [['later-writes'], true] : [[], false],
    );
    expect(text).toContain(reason ?? '[]');
    expect(text).not.toContain(`in ${member.path},`);
  });

  it('is doubted if a later file is empty', async () => {
    const member = await writeMember(PUTS);
    await writeFile(join(dirname(member.log), '0000000000000001-0000000000000011.wal'), '');
    expect(await salvage([member])).toMatchObject({ values: ALL, ids: ['later-writes'] });
  });

  it('is doubted if a backup has later entries', async () => {
    const [member, backup] = [await writeMember(PUTS.slice(0, 5)), await writeMember(PUTS)];
    expect(await salvage([member], '--backup', backup.database)).toMatchObject({
      values: ALL,
      ids: ['later-writes'],
    });
  });
});

describe('several members', () => {
  const write = (id: number, plan: MemberPlan = {}, requests = PUTS) =>
    writeMember(requests, { id, voters: 3, ...plan });
  const three = async (plan: MemberPlan, requests = PUTS) =>
    [
      await write(1, plan, requests),
      await write(2, plan, requests),
      await write(3, plan, requests),
    ] as const;
  const paths = (members: readonly WrittenMember[]) => members.map(({ path }) => path);

  it('give each entry from whichever has it', async () => {
    const [a, b] = [await write(1, { applied: 0 }), await write(2, { applied: 11 })];
    await flip(a.log, 'v5.');
    await flip(b.log, 'v3.');
    const from = (range: string, { log }: WrittenMember) =>
      `${range} of the log in ${dirname(log)}`;
    const used = [
      `${b.database}, up to entry 11`,
      from('entries 12 to 13', a),
      from('entries 14 to 15', b),
      from('entry 16', a),
    ];
    expect(await salvage([a, b])).toMatchObject({ ...PROVED, used });
  });

  it('prove the end only if every majority has a sound end among them', async () => {
    const [a, b, c] = await three({ applied: 12, commit: 15 });
    expect((await salvage([a])).ids).toEqual(['entries', 'peers']);
    await flip(a.log, 'v6.');
    expect(await salvage([a, b, c])).toMatchObject(PROVED);
    expect(await salvage([a, b])).toMatchObject({
      ids: ['entries', 'later-writes'],
      exact_revision: 6,
      values: ALL,
    });
    expect((await salvage([await write(1, { applied: 0, logTo: 3 }), b])).ids).toContain('peers');
    const of = async (voters: number) =>
      salvage([await write(1, { voters }), await write(2, { voters })]);
    expect([(await of(4)).ids, (await of(5)).ids]).toEqual([[], ['peers']]);
    expect((await alone(PUTS, { voters: 2 })).ids).toEqual(['peers']);
  });

  it.each([11, 14])('leave out what a later leader has replaced (commit %i)', async (commit) => {
    const stale = await write(1, { applied: 11, commit: 11 }, [
      'put /a a',
      'term 3',
      'put /x x',
      'put /y y',
      'put /z z',
    ]);
    const leader = await write(2, { applied: 0, commit }, [
      'put /a a',
      'put /b bbb',
      'term 4',
      'put /c ccc',
      'put /d d',
    ]);
    expect(await salvage([stale, leader])).toMatchObject({
      verdict: 'proved',
      values: 'a bbb ccc d',
    });
    await flip(leader.log, 'bbb');
    expect(await salvage([stale, leader])).toMatchObject({ ids: ['entries'], exact_revision: 2 });
    await flip(leader.log, 'ccc');
    expect((await salvage([stale, leader])).values).toBe('a d');
  });

  it('fill a hole with an unconfirmed entry only if its term is an earlier one', async () => {
    const plan = { applied: 0, commit: 11 };
    const leader = await write(1, plan, ['put /a a', 'put /b bbb', 'term 3', 'put /c c']);
    await flip(leader.log, 'bbb');
    const follower = await write(2, plan, ['put /a a', 'put /b bbb']);
    expect(await salvage([leader, follower])).toMatchObject({
      values: 'a bbb c',
      ids: ['entries'],
    });
    const later = await write(1, plan, [
      'put /a a',
      'put /b b',
      'put /c ccc',
      'put /d d',
      'term 4',
    ]);
    await flip(later.log, 'ccc');
    const deposed = await write(2, plan, ['put /a a', 'term 3', 'put /x x']);
    expect((await salvage([later, deposed])).values).toBe('a b d');
  });

  it('are not named for entries that the database has already', async () => {
    const [a, b] = [await write(1, { applied: 14, logFrom: 14 }), await write(2, { applied: 0 })];
    expect((await salvage([a, b])).used).toEqual([
      `${a.database}, up to entry 14`,
      `entries 15 to 16 of the log in ${dirname(a.log)}`,
    ]);
  });

  it('confirm, outvote or dispute values that are older than the logs', async () => {
    const [a, b, c] = await three({ logFrom: 16 });
    await flip(a.database, 'v1.');
    expect(await salvage([a, b, c])).toMatchObject(PROVED);
    expect(await salvage([a, b])).toMatchObject({
      ids: ['keys'],
      uncertain: ['/1'],
      key_counts: { confirmed: 5, doubtful: 1 },
    });
    await flip(b.database, 'v2.');
    expect(await salvage([a, b, c])).toMatchObject(PROVED);
  });

  it('confirm each other only if their users are the same too', async () => {
    const requests = [`user alice ${'salt'.padEnd(29, '.')}digest`, ...PUTS, 'grant 5'];
    const [a, b, c] = await three({ logFrom: 17 }, requests);
    expect(
      await salvage([a, await write(2, { logFrom: 17, applied: 17 }, requests)]),
    ).toMatchObject({
      ...PROVED,
      proved: [expect.stringContaining('another member')],
    });
    await flip(a.database, 'digest');
    expect(await salvage([a, b])).toMatchObject({
      ids: expect.arrayContaining(['authentication']),
      faults: [expect.stringContaining('differ in their passwords')],
    });
    expect((await runCommand(Doctor, paths([a, b, c]))).stdout).toMatch(
      /differ in their passwords.*member remove 1 /s,
    );
    const { rows, ...report } = await salvage([a, b, c]);
    expect(report).toMatchObject(PROVED);
    expect(`${await rows('authUsers')}`).toContain('digest');
  });

  it.each<[string, MemberPlan, MemberPlan, string]>([
    ['a skipped grant', { skipped: [11] }, {}, 'leases'],
    ['the same, if the other lags', { skipped: [11], applied: 20 }, { applied: 17 }, 'leases'],
    [
      'a grant and a revocation that the other has not reached',
      { applied: 20 },
      { applied: 18 },
      'proved',
    ],
    [
      'the same, if no log has the grant',
      { applied: 20, logFrom: 20 },
      { applied: 18, logTo: 18 },
      'unchecked',
    ],
    ['a user that the other has not reached', {}, { applied: 20 }, 'proved'],
    [
      'a grant that etcd 3.4 has, although its index is older',
      { applied: 19, storedIndex: 18, lacksTerm: true },
      { applied: 18 },
      'unchecked',
    ],
    ['a grant that etcd 3.4 lacks', { skipped: [11], lacksTerm: true }, {}, 'leases'],
  ])('differ by %s', async (_, one, other, expected) => {
    const requests = ['grant 4', 'grant 5', ...PUTS, 'grant 6', 'revoke 5', 'user alice hash'];
    const members = [
      await write(1, { logFrom: 17, ...one }, requests),
      await write(2, { logFrom: 17, ...other }, requests),
    ];
    const { ids, verdict } = await salvage(members);
    expect(ids[0] ?? verdict).toBe(expected);
  });

  it('that lag outvote a missing lease', async () => {
    const requests = ['grant 4', ...PUTS, 'user alice hash'];
    const at = (id: number, applied: number, ...skipped: number[]) =>
      write(id, { logFrom: 16, applied, skipped }, requests);
    const { rows, verdict } = await salvage([
      await at(1, 17, 11),
      await at(2, 16),
      await at(3, 16),
    ]);
    expect([verdict, (await rows('lease')).length]).toEqual(['proved', 1]);
    const later = await salvage([await at(1, 18, 11), await at(2, 18), await at(3, 17)]);
    expect([later.verdict, (await later.rows('lease')).length]).toEqual(['proved', 1]);
  });

  it('outvote a value with their sound pages', async () => {
    const [a, b, c] = await three({ logFrom: 16 });
    for (const { database } of [b, c]) await zeroPage(database, 'v3.');
    await flip(b.database, 'v2.');
    expect(await salvage([a, b, c])).toMatchObject({ verdict: 'unchecked', values: ALL });
    await flip(a.database, 'v1.');
    expect(await salvage([a, b, c])).toMatchObject({
      values: ALL,
      uncertain: [],
      unchecked_keys: ['/3', '/4'].map(btoa),
    });
  });

  it('name the keys of the v2 store, even if only one has a snapshot with them', async () => {
    const [a, b] = await three({});
    const members = [1n, 2n, 3n].map((id) => ({
      id,
      name: '',
      peerUrls: [`http://127.0.0.1:${id}`],
      clientUrls: [],
      isLearner: false,
    }));
    const store = JSON.parse(
      `${encodeV2Store({ members, removed: [], clusterVersion: undefined })}`,
    );
    store.Root.Children['1'].Children = { k: { Path: '/1/k', Value: 'v' } };
    const snapshotter = new Snapshotter(nodeFs, dirname(b.database), { clock: nodeClock });
    await snapshotter.save({
      index: 12,
      term: 2,
      confState: EMPTY_CONF_STATE,
      data: Buffer.from(JSON.stringify(store)),
    });
    expect((await salvage([a, b])).ids).toEqual(['v2-store']);
  });

  it('have one vote each, however many databases they hold', async () => {
    const [a, b] = await three({ logFrom: 16 });
    await zeroPage(b.database, 'v3.');
    await flip(b.database, 'v2.');
    await cp(b.database, join(dirname(b.database), '0000000000000010.snap.db'));
    expect(await salvage([a, b])).toMatchObject({ uncertain: ['/2'], values: ALL });
  });

  it('confirm the revisions, whatever their clients name', async () => {
    const members = await three({ applied: 0 }, ['put /a 1', 'if 9 /a 2']);
    expect(await salvage(members)).toMatchObject({ verdict: 'proved', unchecked_keys: [] });
  });

  it('trust a whole log more than a database that has skipped an entry', async () => {
    expect(
      await salvage([await write(1, { skipped: [12] }), await write(2, { applied: 0 })]),
    ).toMatchObject(PROVED);
  });

  it('say whose log has lost its end', async () => {
    const [a, b] = await three({ applied: 12 });
    await flip(a.log, 'v6.');
    expect((await salvage([a, b])).losses).toEqual([
      { id: 'later-writes', text: expect.stringContaining(`lost: in ${a.path}, `) },
    ]);
  });

  it('leave out entries of a leader that the database has outlived', async () => {
    const stale = await write(1, { commit: 11 }, ['put /a a', 'put /x x', 'put /y y']);
    await cp((await write(1, {}, ['put /a a', 'term 3'])).database, stale.database);
    expect(await salvage([stale])).toMatchObject({
      values: 'a',
      text: expect.stringContaining('"entry 13 of the log cannot'),
    });
  });

  it('give each other the pages that they have lost', async () => {
    const [a, b, c] = await three({ logFrom: 16 });
    await zeroPage(a.database, 'v1.');
    await zeroPage(b.database, 'v5.');
    await zeroPage(c.database, 'v1.');
    expect(await salvage([a, b])).toMatchObject({ ids: [], values: ALL });
    expect(await salvage([b, a])).toMatchObject({ ids: [], values: ALL });
    expect(await salvage([a, c])).toMatchObject({ ids: ['revisions'], values: 'v3 v4 v5 v6' });
  });

  it.each([1, 16])(
    'are not continued from one that has diverged (log from %i)',
    async (logFrom) => {
      const members = [
        await write(1, { logFrom, skipped: [12] }),
        await write(2, { logFrom }),
        await write(3, { logFrom }),
      ];
      const picked = JSON.parse(
        (await runCommand(PickSurvivor, [...paths(members), '-w=json'])).stdout,
      );
      expect([picked.best, picked.differences[0]]).toMatchObject([
        members[1]?.path,
        { revision: 3, keys: [btoa('/2')] },
      ]);
      const { stdout } = await runCommand(Doctor, paths(members));
      expect(stdout).toMatch(/differ from revision 3 on, in the key \/2.*member remove 1 /s);
      expect(stdout).not.toMatch(/^2\. /m);
      expect(await salvage(members)).toMatchObject(PROVED);
    },
  );

  it('that are all damaged are salvaged together, for the one that has the most', async () => {
    const [a, b, c] = await three({ logFrom: 13 });
    await rm(a.database);
    for (const { log } of [b, c]) await flip(log, 'v4.');
    // The user of pick-survivor names the member that goes on first.
    for (const [command, order] of [
      [Doctor, [b, c, a]],
      [PickSurvivor, [a, b, c]],
    ] as const) {
      const { stdout, stderr } = await runCommand(command, paths([a, b, c]));
      expect(stdout + stderr).toContain(`etcdkit salvage ${paths([...order]).join(' ')} --to`);
      expect(await salvage([...order])).toMatchObject(PROVED);
    }
  });

  it('that are all damaged are not advised to salvage one alone', async () => {
    const members = await three({});
    for (const [at, { log }] of members.entries()) await flip(log, `v${at + 2}.`);
    const { stdout } = await runCommand(Doctor, paths(members));
    expect(stdout.match(/Salvage all members together, as the steps for/g)).toHaveLength(2);
  });

  it('tell that one was emptied, but not that all are new', async () => {
    const blank = await three({ applied: 3, logTo: 3 });
    expect((await runCommand(Doctor, paths([blank[0], await write(2)]))).stdout).toMatch(
      /m1 has lost its data.*member remove 1 /s,
    );
    expect((await runCommand(Doctor, paths(blank))).exitCode).toBe(0);
  });

  it('give a member without its log a peer URL of the cluster', async () => {
    const member = await write(2);
    await rm(member.log);
    expect((await salvage([member])).notes.join()).toContain('with --name');
    const { notes, rows } = await salvage([member], '--name=m2');
    expect([notes, `${await rows('members')}`]).toEqual([
      [],
      expect.stringContaining('127.0.0.1:2"'),
    ]);
    await expect(salvage([member], '--name=m9')).rejects.toThrow(
      '128 Error: the cluster has no member m9',
    );
  });

  it('are refused if they do not belong together', async () => {
    const [a, b] = await three({});
    const before = await hashOfFiles(a.path);
    await symlink(a.path, `${b.path}.link`);
    const refusals = [
      [{ ...a, path: `${b.path}.link` }, 'given twice'],
      [await write(1), 'the same member'],
      [await write(2, { cluster: 8 }), 'different clusters'],
      [await write(2, { isRestored: true }), 'before and after a restore'],
    ] as const;
    for (const [other, text] of refusals)
      await expect(salvage([a, other])).rejects.toThrow(new RegExp(`^128 .*${text}`));
    await expect(salvage([a, b], `--wal-dir=${dirname(b.log)}`)).rejects.toThrow(
      'DATA_DIR=WAL_DIR',
    );
    expect(await salvage([a, b], `--wal-dir=${b.path}=${dirname(b.log)}`)).toMatchObject(PROVED);
    expect(await hashOfFiles(a.path)).toBe(before);
  });
});
