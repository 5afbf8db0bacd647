import { appendFile, cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import Doctor from '../../../src/commands/doctor.js';
import Salvage from '../../../src/commands/salvage.js';
import Verify from '../../../src/commands/verify.js';
import { rowsOf } from '../../../src/storage/offline/database.js';
import { appendHash } from '../../../src/storage/snap/snapshot-checksum.js';
import { readDatabase } from '../../../src/tools/files/database/database.js';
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

/** Two such values fill a page. */
const put = (key: string, value: string, lease = 0) =>
  `put /${key} ${value}${'.'.repeat(1700)} ${lease}`;
/** Entries 11 to 16, and revisions 2 to 7. */
const PUTS = [1, 2, 3, 4, 5, 6].map((n) => put(`${n}`, `v${n}`));
const ALL = 'v1 v2 v3 v4 v5 v6';

const zeroInside = (path: string, text: string) =>
  edit(path, text, (bytes, at) => bytes.fill(0, at + 100, at + 612));
const rowsIn = (path: string, bucket = 'key') =>
  readDatabase(nodeFs, path, (database) => rowsOf(database, bucket));

async function snapshot(requests: readonly string[], plan: MemberPlan = {}): Promise<string> {
  const { database } = await writeMember(requests, plan);
  await appendHash(nodeFs, database);
  return database;
}

async function salvage(members: readonly WrittenMember[], backup?: string) {
  const to = join(await tempDir(), 'new');
  const flags = ['--to', to, '-w=json', ...(backup ? ['--backup', backup] : [])];
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [
    ...members.map(({ path }) => path),
    ...flags,
  ]);
  if (stdout === '') throw new Error(stderr);
  const report: SalvageJson = JSON.parse(stdout);
  const values = [...(await keysIn(to))].sort().map(([, value]) => value.replace(/\.+$/, ''));
  const names = (keys: SalvageJson['lost_keys']) => keys.map(({ key }) => atob(key));
  const [doubtful, lost] = [names(report.doubtful_keys), names(report.lost_keys)];
  return { ...report, exitCode, to, values: values.join(' '), doubtful, lost };
}

describe('a block of zeros in a value that is older than the log', () => {
  async function damaged(plan: MemberPlan = {}) {
    const member = await writeMember(PUTS, { logFrom: 15, ...plan });
    await zeroInside(member.database, 'v2.');
    return member;
  }

  it('makes its key doubtful, in the same words for salvage, doctor and verify', async () => {
    const member = await damaged();
    const table = `  2 confirmed   by the log
  3 unchecked   nothing else has them, and etcd's database has no checksums
  1 doubtful    /2 has a block of zeros
`;
    const { stdout, exitCode } = await runCommand(Salvage, [
      member.path,
      '--to',
      `${member.path}.new`,
    ]);
    expect([exitCode, stdout]).toEqual([
      7,
      expect.stringContaining(`up to revision 7. One key may be wrong.\n${table}`),
    ]);
    expect(stdout.split('\n').length).toBeLessThanOrEqual(12);
    for (const command of [Doctor, Verify])
      expect((await runCommand(command, [member.path])).stdout).toContain(table);
    const key_counts = { confirmed: 2, unchecked: 3, doubtful: 1, lost: 0 };
    expect(await salvage([member])).toMatchObject({ exact: false, start_revision: 7, key_counts });
    const verified = await runCommand(Verify, [member.path, '-w=json']);
    expect(JSON.parse(verified.stdout).keyCounts).toEqual(key_counts);
  });

  it('is not named in a bundle of the doctor without key names', async () => {
    const { path } = await damaged();
    await runCommand(Doctor, [path, '--bundle', `${path}.json`]);
    expect(await readFile(`${path}.json`, 'utf8')).not.toContain('block of zeros');
  });

  it('is corrected by a backup, and named as damage', async () => {
    expect(await salvage([await damaged()], await snapshot(PUTS, { applied: 14 }))).toMatchObject({
      verdict: 'proved',
      values: ALL,
      faults: [expect.stringContaining('has a wrong row of /2')],
    });
  });

  it('is corrected by one other member, whichever is named first', async () => {
    const [a, b] = [
      await damaged({ voters: 3 }),
      await writeMember(PUTS, { id: 2, voters: 3, logFrom: 15 }),
    ];
    for (const members of [
      [a, b],
      [b, a],
    ])
      expect(await salvage(members)).toMatchObject({ exitCode: 0, values: ALL });
  });

  it('is corrected by a page that no root reaches', async () => {
    const sound = await readFile((await writeMember(PUTS)).database);
    const start = sound.indexOf('v2.') - (sound.indexOf('v2.') % 4096);
    const page = sound.subarray(start, start + 4096);
    page.writeBigUInt64LE(BigInt(sound.length / 4096));
    const member = await damaged();
    await appendFile(member.database, page);
    expect(await salvage([member])).toMatchObject({ verdict: 'unchecked', values: ALL });
  });

  it('is no loss if a later entry deletes or replaces the value', async () => {
    for (const last of ['del /2', 'put /2 new']) {
      const member = await writeMember([...PUTS, last], { logFrom: 15, applied: 16 });
      await zeroInside(member.database, 'v2.');
      expect(await salvage([member])).toMatchObject({ exitCode: 0, uncertain_keys: [] });
    }
  });

  it('stays doubtful if the backup was made after the damage', async () => {
    const { database } = await damaged();
    await appendHash(nodeFs, database);
    expect((await salvage([await damaged()], database)).doubtful).toEqual(['/2']);
  });

  it('is no fault if the log or a second member has it too, or if it is the whole value', async () => {
    const zeros = '\0'.repeat(600);
    const requests = [`put /a a${zeros}`, `put /b ${zeros}`, 'put /c c'];
    const member = (id: number) => writeMember(requests, { id, voters: 3, logFrom: 13 });
    expect((await salvage([await member(1)])).doubtful).toEqual(['/a']);
    expect(await salvage([await member(1), await member(2)])).toMatchObject({ verdict: 'proved' });
    expect(await salvage([await writeMember(requests)])).toMatchObject({ verdict: 'proved' });
  });
});

it('a Kubernetes object that does not decode is doubtful, and other values are not', async () => {
  const object = '{"apiVersion":"v1","kind":"Widget","spec":{"size":3}}';
  const requests = [
    `put /registry/widgets/a ${object}`,
    `put /registry/widgets/b ${object.replace('"size":', '"size"!')}`,
    'put /registry/pods/c k8s\0\n\x7fshort',
    'put /template {name}',
    'put /z z',
  ];
  const { doubtful } = await salvage([await writeMember(requests, { logFrom: 15 })]);
  expect(doubtful).toEqual(['/registry/pods/c', '/registry/widgets/b']);
});

describe('a lost page', () => {
  async function damaged(requests: readonly string[], logFrom: number, ...values: string[]) {
    const member = await writeMember(requests, { logFrom });
    for (const value of values) await zeroPage(member.database, value);
    return member;
  }

  it('is no loss if a backup from before the log has its rows', async () => {
    const report = await salvage(
      [await damaged(PUTS, 16, 'v1.')],
      await snapshot(PUTS, { applied: 13 }),
    );
    expect(report).toMatchObject({
      exitCode: 0,
      values: ALL,
      unchecked_keys: ['/4', '/5'].map(btoa),
      faults: [expect.stringContaining('is damaged')],
    });
  });

  it('leaves the keys confirmed that were written after it', async () => {
    expect(await salvage([await damaged(PUTS, 16, 'v3.')])).toMatchObject({
      values: 'v1 v2 v5 v6',
      key_counts: { confirmed: 1, unchecked: 3 },
    });
  });

  it('comes back from a purged log byte for byte, with its deletions and leases', async () => {
    const before = ['put /t/a a', 'put /t/b b', 'grant 5', 'put /l l 5', ...PUTS.slice(0, 3)];
    const requests = [
      ...before,
      put('1', 'w1'),
      'del /t/',
      'revoke 5',
      put('1', 'x1'),
      ...PUTS.slice(3),
    ];
    const report = await salvage([await damaged(requests, 12, 'w1.')]);
    expect(report).toMatchObject({ losses: [], notes: [] });
    expect(await rowsIn(report.to)).toEqual(await rowsIn((await writeMember(requests)).database));
  });

  it('comes back from a purged log without the rows that were compacted', async () => {
    const requests = [
      'put /z z',
      ...PUTS.slice(0, 3),
      put('gone', 'g'),
      ...PUTS.slice(3),
      'del /gone',
      'compact 10',
      put('4', 'w4'),
    ];
    const report = await salvage([await damaged(requests, 12, 'v3.')]);
    expect(report).toMatchObject({ exitCode: 0, values: 'v1 v2 v3 w4 v5 v6 z' });
    expect(report.unchecked_keys).toContain(btoa('/3'));
    expect(report).toMatchObject({
      unchecked: expect.arrayContaining([expect.stringContaining('but not their versions')]),
    });
    expect(report.notes).toEqual([
      expect.stringContaining('value of /3 and 1 more, but the version'),
    ]);
  });

  const COMPACTED = [...PUTS, 'del /2', put('7', 'v7'), 'compact 9', 'put /z z'];

  it('gets keys from a backup only as doubtful ones if a compaction may hide their deletion', async () => {
    const member = await damaged(COMPACTED, 20, 'v1.');
    expect(await salvage([member], await snapshot(COMPACTED, { applied: 16 }))).toMatchObject({
      values: 'v1 v2 v3 v4 v5 v6 v7 z',
      doubtful: ['/1', '/2', '/3'],
    });
    expect(await salvage([member], await snapshot(COMPACTED, { applied: 18 }))).toMatchObject({
      exitCode: 0,
      values: 'v1 v3 v4 v5 v6 v7 z',
    });
  });

  it('gets no key from a backup that the log deletes, or whose lease has ended', async () => {
    const old = ['grant 5', put('leased', 'l', 5), ...PUTS];
    const requests = [
      ...old,
      'revoke 5',
      'put /2 again',
      'del /2',
      put('7', 'v7'),
      'compact 12',
      'put /z z',
    ];
    const report = await salvage([await damaged(requests, 20, 'v1.')], await snapshot(old));
    expect(report).toMatchObject({
      values: 'v1 v3 v4 v5 v6 v7 z',
      doubtful: ['/1', '/3'],
      lost: [],
      losses: [{ id: 'keys' }],
    });
  });

  it('does not make a key lost whose deletion is in the log', async () => {
    const requests = [...PUTS, 'put /1 again', 'del /1', put('7', 'v7'), 'compact 10', 'put /z z'];
    const report = await salvage(
      [await damaged(requests, 17, 'v4.')],
      await snapshot(PUTS.slice(0, 1)),
    );
    expect(report).toMatchObject({ exitCode: 7, lost: [] });
  });

  it('has its keys named as lost if a backup has only their older values', async () => {
    const requests = [
      ...PUTS,
      put('1', 'w1'),
      put('7', 'v7'),
      put('8', 'v8'),
      put('9', 'v9'),
      'compact 11',
      'put /z z',
    ];
    const report = await salvage(
      [await damaged(requests, 22, 'w1.')],
      await snapshot(requests, { applied: 12 }),
    );
    expect(report).toMatchObject({ exitCode: 7, lost: ['/1'] });
  });
});

describe('a row of etcdkit that fails its checksum', () => {
  // The compaction leaves /3 at revision 4 as the first row.
  const requests = [...PUTS, 'del /1', 'del /2', put('7', 'v7'), 'compact 10', 'put /z z'];

  async function salvageAfter(damage: (database: string) => Promise<void>) {
    const member = await writeMember(requests, { logFrom: 21 });
    const path = join(await tempDir(), 'own');
    await runCommand(Salvage, [member.path, '--to', path, '--format=etcdkit']);
    await damage(join(path, 'member', 'snap', 'db.lmdb'));
    return salvage([{ ...member, path }], await snapshot(PUTS));
  }

  it('brings back no deleted key of the revisions before it', async () => {
    expect(await salvageAfter((database) => flip(database, 'v3.'))).toMatchObject({
      values: 'v3 v4 v5 v6 v7 z',
      doubtful: ['/3'],
    });
  });

  it('may be any of them if its revision is damaged, so that their keys are doubtful', async () => {
    const revision = '\0\0\0\0\0\0\0\x04_';
    const report = await salvageAfter((database) =>
      edit(database, revision, (bytes, at) => bytes.fill(2, at + 7, at + 8)),
    );
    expect(report).toMatchObject({
      values: 'v1 v2 v3 v4 v5 v6 v7 z',
      doubtful: ['/1', '/2', '/3'],
    });
  });
});

it('a row with a damaged revision is left out if a proved copy has none there', async () => {
  const requests = ['put /a a', 'del /a', 'put /b b'];
  const [a, b] = [
    await writeMember(requests, { voters: 3 }),
    await writeMember(requests, { id: 2, voters: 3 }),
  ];
  await edit(b.database, '\x03_\0\0\0\0\0\0\0\0t', (bytes, at) => bytes.fill(4, at + 9, at + 10));
  expect(await rowsIn((await salvage([b, a])).to)).toEqual(await rowsIn(a.database));
});

describe('a backup', () => {
  it('does not bring back a key that was deleted and compacted since', async () => {
    const requests = [...PUTS, 'del /2', 'put /y y', 'compact 9', 'put /z z'];
    const member = await writeMember(requests, { logFrom: 20 });
    expect(await salvage([member], await snapshot(requests, { applied: 16 }))).toMatchObject({
      exitCode: 0,
      values: 'v1 v3 v4 v5 v6 y z',
    });
  });

  it('with higher indexes from before a restore fills a page, and replaces nothing', async () => {
    const backup = await snapshot(PUTS, { applied: 14, storedIndex: 500 });
    const member = await writeMember(PUTS, { logFrom: 16 });
    await zeroPage(member.database, 'v1.');
    expect(await salvage([member], backup)).toMatchObject({ exitCode: 0, values: ALL });
  });

  it('of another history outvotes nothing, although its hash is right', async () => {
    const backup = await snapshot([...PUTS.slice(0, 2), put('3', 'other'), put('x', 'x')]);
    expect(await salvage([await writeMember(PUTS, { logFrom: 16 })], backup)).toMatchObject({
      exitCode: 0,
      values: ALL,
      faults: [expect.stringContaining('differ from revision 4 on')],
    });
  });

  it('that goes further is a loss, unless a restore has abandoned its history', async () => {
    const member = await writeMember(PUTS.slice(0, 2), { isRestored: true });
    const abandoned = await snapshot([put('x', 'x'), put('y', 'y'), ...PUTS.slice(2)]);
    expect(await salvage([member], abandoned)).toMatchObject({
      exitCode: 0,
      values: 'v1 v2',
      notes: [expect.stringContaining('from before a restore')],
    });
    const { losses } = await salvage([member], await snapshot(PUTS));
    expect(losses).toEqual([
      { id: 'later-writes', text: expect.stringContaining('up to revision 7') },
    ]);
  });

  it('confirms what a single member served, if no file shows an entry that it skipped', async () => {
    const requests = (second: string) => ['put /a old', second, 'put /z z'];
    const skipped = await writeMember(requests('put /a new'), { logFrom: 13, skipped: [12] });
    const sound = await writeMember(requests('del /absent'), { logFrom: 13 });
    expect(await hashOfFiles(skipped.path)).toBe(await hashOfFiles(sound.path));
    expect(await salvage([skipped], await snapshot(['put /a old']))).toMatchObject({
      values: 'old z',
      key_counts: { confirmed: 2 },
    });
  });

  it('corrects a user, unless the log may have changed it since', async () => {
    const requests = [`user alice ${'salt'.padEnd(29, '.')}digest`, ...PUTS];
    const backup = await snapshot(requests, { applied: 14 });
    for (const [logFrom, verdict, password] of [
      [15, 'proved', 'digest'],
      [17, 'unchecked', '!igest'],
    ] as const) {
      const member = await writeMember(requests, { logFrom });
      await flip(member.database, 'digest');
      const report = await salvage([member], backup);
      expect([report.verdict, `${await rowsIn(report.to, 'authUsers')}`]).toEqual([
        verdict,
        expect.stringContaining(password),
      ]);
    }
  });
});

it('a copy of a running member has a commit that its first pages do not name', async () => {
  const requests = ['user alice hash', ...PUTS];
  const member = await writeMember(requests, { logFrom: 17 });
  const older = await writeMember(requests, { applied: 13 });
  const [bytes, head] = [await readFile(member.database), await readFile(older.database)];
  await writeFile(member.database, Buffer.concat([head.subarray(0, 8192), bytes.subarray(8192)]));
  const report = await salvage([member]);
  expect(report).toMatchObject({ values: ALL, used: [expect.stringContaining('a sound commit')] });
  expect(`${await rowsIn(report.to, 'authUsers')}`).toContain('alice');
});

describe('a copy of a running member whose log leads from the named commit to its end', () => {
  const requests = [...PUTS, put('7', 'v7')];

  /** The file also has a leaf of the next commit. */
  async function copied() {
    const member = await writeMember(requests, { logFrom: 16, applied: 16 });
    const later = await readFile((await writeMember(requests)).database);
    const start = later.indexOf('v7.') - (later.indexOf('v7.') % 4096);
    const page = later.subarray(start, start + 4096);
    page.writeBigUInt64LE(BigInt((await readFile(member.database)).length / 4096));
    await appendFile(member.database, page);
    return member;
  }

  it('has a loss if a leaf has only some of its rows', async () => {
    const member = await copied();
    const other = await readFile((await writeMember(requests, { applied: 13 })).database);
    await edit(member.database, 'v3.', (bytes, at) => {
      const page = at - (at % 4096);
      return bytes.fill(other.subarray(page, page + 4096), page, page + 4096);
    });
    expect(await salvage([member])).toMatchObject({ exitCode: 7, values: 'v1 v2 v3 v5 v6 v7' });
    expect(await salvage([member], await snapshot(PUTS))).toMatchObject({
      exitCode: 0,
      values: `${ALL} v7`,
    });
  });

  it('has none if all leaves are its own', async () => {
    expect(await salvage([await copied()])).toMatchObject({ exitCode: 0, values: `${ALL} v7` });
  });
});

describe('a database whose index lies before the first entry of the log', () => {
  const requests = ['put /z z', 'put /a old', 'if 3 /a new'];

  it('does not get the entries again whose rows it has', async () => {
    const member = await writeMember(requests, { logFrom: 12, storedIndex: 11 });
    expect(await salvage([member])).toMatchObject({ exitCode: 7, values: 'new z', revision: 4 });
  });

  it('gets them if it lacks their rows, also if one repeats its last write', async () => {
    const member = await writeMember([...requests, 'put /z z'], { logFrom: 12, applied: 11 });
    expect(await salvage([member])).toMatchObject({ exitCode: 0, values: 'new z', revision: 5 });
  });
});

describe('entries that a start has cut off the WAL', () => {
  /** The cut is at entry 14. Revisions 7 and 9 are those of `north` and `/gone`. */
  const kept = ['put /p west', ...PUTS.slice(0, 2)];
  const lost = [
    ...PUTS.slice(2, 4),
    'put /p north',
    'if 7 /p south',
    'put /gone g',
    'delif 9 /gone',
  ];

  async function cutMember(since: readonly string[], stored: WrittenMember) {
    const before = await writeMember([...kept, ...lost]);
    await edit(before.log, 'v3.', (bytes, at) => bytes.fill(0, at + 10, at + 1100));
    const member = await writeMember([...kept, ...since]);
    await cp(before.log, `${member.log}.broken`);
    await cp(stored.database, member.database);
    return member;
  }

  it.each([{}, { lacksTerm: true }, { applied: 15 }, { applied: 16 }, { applied: 18 }])(
    'are applied only as far as the database lacks them: %j',
    async (plan) => {
      const member = await cutMember(['term 3'], await writeMember([...kept, ...lost], plan));
      expect(await salvage([member])).toMatchObject({ values: 'v1 v2 v3 v4 south', lost: [] });
    },
  );

  it('stay in the database of a member that ran on beyond their indexes', async () => {
    const later = ['term 3', 'put /z later'];
    const stored = await writeMember([...kept, ...lost, ...later]);
    const member = await cutMember([...lost.map(() => 'term 3'), ...later], stored);
    expect((await salvage([member])).values).toBe('v1 v2 v3 v4 south later');
  });
});

describe('a purged WAL without a database', () => {
  const salvageOf = async (...requests: string[]) =>
    salvage([
      await writeMember(['grant 5', 'put /old o', 'put /z z', ...requests], {
        logFrom: 13,
        applied: 0,
      }),
    ]);

  it.each([
    ['put /a a', 'del /a'],
    ['put /t/a a', 'del /t/'],
    ['del /old'],
    ['delif 2 /old', 'if 2 /old stale'],
    ['if 0 /a a', 'delif 4 /a', 'if 4 /a stale'],
    ['put /a a 5', 'revoke 5'],
  ])('has not lost a key that it deletes: %s, %s', async (...requests) => {
    expect(await salvageOf(...requests)).toMatchObject({ values: 'z', lost: [] });
  });

  it('has lost a key whose write depends on a lost value', async () => {
    expect((await salvageOf('was o /old new')).lost).toEqual(['/old']);
  });

  it('saves a key whose lease is older, unless that lease was revoked', async () => {
    const { values, losses, to } = await salvageOf('put /a a 5');
    expect(values).toBe('a z');
    expect(await rowsIn(to, 'lease')).toHaveLength(1);
    expect(losses).toContainEqual({ id: 'leases', text: expect.stringContaining('3600 s') });
    expect((await salvageOf('revoke 5', 'put /a a 5')).values).toBe('z');
  });
});

describe('keys that only a backup from before the WAL has', () => {
  const requests = [...PUTS, 'del /2', put('7', 'v7'), 'compact 9', put('8', 'v8'), 'put /z z'];

  it('are doubtful if the pages of a truncated database have their neighbours', async () => {
    const member = await writeMember(requests, { logFrom: 21 });
    await edit(member.database, 'v8.', (bytes, at) => bytes.subarray(0, at - (at % 4096)));
    const { doubtful, backup_only_keys } = await salvage([member], await snapshot(PUTS));
    expect([doubtful, backup_only_keys]).toEqual([['/2', '/z'], [btoa('/2')]]);
  });

  it.each([false, true])(
    'are not hidden among their neighbours if the branch page is lost (outdated page: %s)',
    async (hasOldPage) => {
      const member = await writeMember(requests, { logFrom: 21 });
      const [bytes, backup] = [await readFile(member.database), await snapshot(PUTS)];
      for (let page = 8192; page < bytes.length; page += 4096) {
        const isBranch = bytes.readUInt16LE(page + 8) === 1;
        if (isBranch) bytes.fill(0, page, page + 4096);
      }
      const old = await readFile(backup);
      const oldPage = old
        .subarray(old.indexOf('v2.') - (old.indexOf('v2.') % 4096))
        .subarray(0, 4096);
      oldPage.writeBigUInt64LE(BigInt(bytes.length / 4096));
      await writeFile(member.database, hasOldPage ? [bytes, oldPage] : bytes);
      expect((await salvage([member], backup)).doubtful.filter((key) => key < '/7')).toEqual([
        '/2',
      ]);
    },
  );

  it('are listed if no database is left', async () => {
    const member = await writeMember(requests, { logFrom: 21, applied: 0 });
    expect((await salvage([member], await snapshot(PUTS))).backup_only_keys).toHaveLength(6);
  });

  it('are not listed if no write is lost', async () => {
    const member = await writeMember(PUTS, { logFrom: 16 });
    await zeroPage(member.database, 'v1.');
    const report = await salvage([member], await snapshot(PUTS, { applied: 13 }));
    expect(report).toMatchObject({ values: ALL, backup_only_keys: [] });
  });
});
