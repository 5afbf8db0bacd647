import { cp, rm } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import {
  compareMembers,
  mismatchOf,
  pairText,
} from '../../../src/tools/replay/examination/compare-members.js';
import {
  examineMember,
  withMembers,
} from '../../../src/tools/replay/examination/examine-member.js';
import {
  edit,
  flip,
  type MemberPlan,
  type WrittenMember,
  writeMember,
  zeroPage,
} from './written-member.js';

const examine = async ({ path }: WrittenMember) =>
  (await examineMember(nodeFs, { dataDirectory: path })).database?.agreement;
const judge = async (requests: readonly string[], plan?: MemberPlan) =>
  examine(await writeMember(requests, plan));
/** Entries 11 to 14, and revisions 2 to 4. */
const OLD = ['put /a old-a', 'put /d/1 old-d', 'grant 5', 'put /l old-l 5'];

describe.each([
  ['whole', 1, 0],
  ['purged', 15, 4],
])('with a %s log', (_, logFrom, uncheckedRevision) => {
  it.each([
    [['put /b b', 'if 0 /a default', 'if 3 /a stale', 'put /c refused 9', 'del /none']],
    [['put /b b', 'if 2 /a new', 'if 2 /a stale', 'was new /a newer', 'was new /a stale']],
    [['put /c c', 'put /b b 5', 'revoke 5', 'del /d/', 'put /d/2 again', 'grant 6']],
    [['put /b b', 'put /e e', 'if 0 /a default', 'del /a', 'put /c c', 'compact 7']],
    [['put /b b', 'put /d/2 x', 'if 0 /d/2 y', 'del /d/', 'if 0 /d/2 z', 'compact 8']],
  ])('a sound database agrees: %j', async (requests) => {
    const sound = { fault: undefined, hasDiverged: false, uncheckedRevision, isUnrelated: false };
    expect(await judge([...OLD, ...requests], { logFrom })).toEqual({
      ...sound,
      brokenKeys: 0,
      isByReplay: logFrom === 1,
    });
  });

  it.each([
    'put /c c',
    'put /a new',
    'del /a',
    'del /d/',
    'if 2 /a new',
    'if 0 /c new',
    'if 5 /b new',
    'grant 12',
  ])('a database that has skipped "%s" is found', async (request) => {
    const found = await judge([...OLD, 'put /b b', request, 'put /z z'], {
      logFrom,
      skipped: [16],
    });
    const hasDiverged = logFrom > 1 || !request.startsWith('grant');
    expect(found).toMatchObject({ fault: expect.any(String), hasDiverged });
  });

  it('a skipped write is found behind a compaction', async () => {
    const requests = [...OLD, 'put /z 1', 'put /c c', 'put /z 2', 'put /z 3', 'compact 7'];
    expect(await judge(requests, { logFrom, skipped: [16] })).toMatchObject({
      fault: expect.any(String),
      hasDiverged: true,
    });
  });

  it.each([
    ['first', 5],
    ['second', 6],
    ['third', 7],
  ])('a changed byte in the %s value is found', async (value, revision) => {
    const member = await writeMember([...OLD, 'put /b first', 'put /b second', 'put /c third'], {
      logFrom,
    });
    await flip(member.database, value);
    expect(await examine(member)).toMatchObject({
      fault: expect.stringContaining(`revision ${revision}`),
      hasDiverged: false,
    });
  });

  it('values that are all in the log, but at other revisions, are found', async () => {
    const write = (order: string) =>
      writeMember([...OLD, ...[...order].map((value) => `put /b ${value}`)], { logFrom });
    const member = await write('123');
    await cp((await write('213')).database, member.database);
    expect(await examine(member)).toMatchObject({ fault: expect.any(String) });
  });

  it('a database that lags is sound', async () => {
    expect(await judge([...OLD, 'put /b 1', 'put /b 2'], { logFrom, applied: 15 })).toMatchObject({
      fault: undefined,
      uncheckedRevision,
    });
  });

  it('entries that are missing prove nothing', async () => {
    const requests = [
      ...OLD,
      'put /b b',
      'grant 6',
      'put /b in-the-gap',
      'put /c c',
      'revoke 6',
      'del /c',
    ];
    expect(await judge(requests, { logFrom, logTo: 18 })).toMatchObject({
      fault: undefined,
      uncheckedRevision: 8,
    });
    expect(await judge([...requests, 'compact 8'], { logFrom, logTo: 18 })).toMatchObject({
      fault: undefined,
    });
    const member = await writeMember(requests, { logFrom });
    await flip(member.log, 'in-the-gap');
    expect(await examine(member)).toMatchObject({ fault: undefined, uncheckedRevision: 6 });
  });
});

it('defaults that exist from before the log are no damage', async () => {
  const defaults = ['if 0 /region north', 'if 0 /replicas 1'];
  const requests = [...defaults, 'put /replicas 5', 'compact 4', ...defaults, 'put /k v'];
  expect(await judge(requests, { logFrom: 15 })).toMatchObject({ fault: undefined });
});

it('a value before the log is unchecked, but a history must fit together', async () => {
  const member = await writeMember(['put /key old', 'put /key new', 'put /b b'], { logFrom: 13 });
  await flip(member.database, 'old');
  expect(await examine(member)).toMatchObject({ fault: undefined, uncheckedRevision: 3 });
  await flip(member.database, '/key');
  expect((await examine(member))?.fault).toContain('/key at revision 3 does not follow');
});

it('entries that a later leader has replaced do not count against a database', async () => {
  const stale = await writeMember(['put /a 1', 'put /a stale', 'put /b stale'], { commit: 11 });
  const { path } = await writeMember(['put /a 1', 'term 3', 'put /a 2']);
  const { database } = await examineMember(nodeFs, {
    dataDirectory: path,
    walDirectory: `${stale.path}/member/wal`,
  });
  expect(database?.agreement).toMatchObject({ fault: undefined, uncheckedRevision: 3 });
});

describe('a whole log', () => {
  const REQUESTS = [...OLD, 'user alice secret-hash', 'grant 6'];

  it('names the revisions and keys of a skipped entry, and not the leases as well', async () => {
    expect((await judge(REQUESTS, { skipped: [13] }))?.fault).toBe(
      'it has revision 3, but its entries lead to 4; it is not what the log says from revision 4 on, in the key /l',
    );
  });

  it.each([
    ['passwords', 'secret-hash', 0],
    ['leases', '\x08\x05\x10', 4],
  ])('finds a changed byte in the %s', async (part, text, offset) => {
    const member = await writeMember(REQUESTS);
    expect(await examine(member)).toMatchObject({ fault: undefined });
    await edit(member.database, text, (bytes, at) => bytes.fill('!', at + offset, at + offset + 1));
    expect((await examine(member))?.fault).toBe(`its ${part} are not what the log says`);
  });

  it('lets a database of etcd 3.4 have users and leases from later entries', async () => {
    const plan = { storedIndex: 14 };
    expect((await judge(REQUESTS, plan))?.fault).toContain('leases');
    expect(await judge(REQUESTS, { ...plan, lacksTerm: true })).toMatchObject({ fault: undefined });
  });

  it('confirms nothing before an entry that cannot be decoded', async () => {
    const [log, stored] = [
      await writeMember([...OLD, 'garbage', 'put /z z']),
      await writeMember([...OLD, 'put /hidden h', 'put /z z']),
    ];
    await cp(stored.database, log.database);
    expect(await examine(log)).toMatchObject({ fault: undefined, uncheckedRevision: 5 });
  });

  it('that has lost its end still refutes the rows of its other entries', async () => {
    const member = await writeMember([...OLD, 'put /z z'], { logTo: 14 });
    await flip(member.database, 'old-d');
    expect((await examine(member))?.fault).toContain('/d/1 at revision 3');
  });
});

describe('members of one cluster', () => {
  const REQUESTS = [...OLD, 'del /d/', 'put /a new-a', 'put /b new-b', 'compact 6', 'put /c c'];
  const write = (id: number, plan: MemberPlan = {}, requests = REQUESTS) =>
    writeMember(requests, { id, voters: 3, logFrom: 19, ...plan });
  const compared = (members: readonly WrittenMember[]) =>
    withMembers(
      nodeFs,
      members.map(({ path }) => ({ dataDirectory: path })),
      undefined,
      async (opened) => {
        const { differences, disputed } = await compareMembers(nodeFs, opened);
        const texts = differences.map((each) => pairText(each).replace(/.* differ /, ''));
        return {
          texts,
          disputed: disputed.map((path) => path.slice(-2)),
          mismatch: await mismatchOf(opened),
        };
      },
    );

  it.each([12, 15, 16, 17, 19])('agree if one has only got to entry %i', async (applied) => {
    const members = [await write(1), await write(2, { applied, logFrom: 1 }), await write(3)];
    expect(await compared(members)).toEqual({ texts: [], disputed: [], mismatch: undefined });
  });

  it('outvote a changed value, and so does a log that has it', async () => {
    const [a, b, c] = [await write(1), await write(2), await write(3)];
    await flip(b.database, 'new-a');
    const text = 'from revision 6 on, in the key /a';
    expect(await compared([a, b, c])).toMatchObject({ texts: [text, text], disputed: ['m2'] });
    expect((await compared([a, b])).disputed).toEqual(['m1', 'm2']);
    expect((await compared([await write(1, { logFrom: 16 }), b])).disputed).toEqual(['m2']);
    expect((await compared([await write(1, { logFrom: 17 }), b])).disputed).toEqual(['m1', 'm2']);
    expect((await compared([a, b, await write(3, { applied: 15 })])).disputed).toEqual([
      'm1',
      'm2',
    ]);
  });

  it('are not compared with a database whose pages are damaged', async () => {
    const long = REQUESTS.map((each) => each.replace('new-a', 'new-a'.padEnd(3000, '.')));
    const [a, b] = [await write(1, {}, long), await write(2, {}, long)];
    await zeroPage(b.database, 'new-a');
    expect(await compared([a, b])).toMatchObject({ texts: [], disputed: [] });
    await rm(b.database);
    expect(await compared([a, b])).toMatchObject({ texts: [], disputed: [] });
  });

  it('differ if one lacks the last change of the same entries', async () => {
    const [a, b] = [await write(1, { skipped: [19] }), await write(2)];
    for (const members of [
      [a, b],
      [b, a],
    ]) {
      expect(await compared(members)).toMatchObject({
        texts: ['from revision 8 on, in the key /c'],
        disputed: ['m1'],
      });
    }
  });

  it('name the keys that a skipped entry has affected', async () => {
    const { texts } = await compared([await write(1, { skipped: [15] }), await write(2)]);
    expect(texts).toEqual(['from revision 3 on, in the key /d/1']);
  });

  it.each<[string, MemberPlan, MemberPlan, string[]]>([
    ['different clusters', {}, { cluster: 8 }, REQUESTS],
    ['different histories', {}, {}, REQUESTS.with(-1, 'put /c other')],
    ['different histories', { logFrom: 1 }, { logFrom: 1, isRestored: true }, REQUESTS],
  ])('are told from those with %s', async (text, one, other, requests) => {
    expect(
      (await compared([await write(1, one), await write(2, other, requests)])).mismatch,
    ).toContain(text);
  });

  it('are told from a restored one by its revision, if their logs do not overlap', async () => {
    const puts = ['put /a 1', 'put /a 2'];
    const restored = await write(2, { logFrom: 1, isRestored: true }, puts);
    const later = (kept: number) =>
      write(1, { logFrom: 13 }, [...puts.slice(0, kept), 'term 3', 'term 4']);
    expect((await compared([await later(1), restored])).mismatch).toContain('a restore');
    expect((await compared([await later(2), restored])).mismatch).toBeUndefined();
  });

  it('are told by their members if the log is gone', async () => {
    const [a, b] = [await write(1, { voters: 1 }), await write(1, { voters: 1 })];
    await rm(b.log);
    expect((await compared([a, b])).mismatch).toBeUndefined();
    await edit(b.database, '1{"id":1', (bytes, at) => bytes.fill('9{"id":9', at, at + 8));
    expect((await compared([a, b])).mismatch).toContain('different clusters');
  });

  it('may all be restored, and differ in entries that are not committed', async () => {
    const plan = { logFrom: 1, isRestored: true };
    const stale = await write(2, { ...plan, commit: 18, applied: 18 }, REQUESTS.with(-1, 'term 3'));
    expect(
      (await compared([await write(1, plan), stale, await write(3)])).mismatch,
    ).toBeUndefined();
  });
});
