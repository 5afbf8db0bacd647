import { describe, expect, it } from 'vitest';
import { differentPart } from '../../../src/member/replay/comparison/compare-buckets.js';
import { Role, User } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { Lease } from '../../../src/protocol/proto/gen/leasepb/lease.js';
import type { Row } from '../../../src/storage/backend/backend.js';
import {
  compareMembers,
  disputesOf,
  indexOf,
  mismatchOf,
  reachOf,
  revisionOf,
} from '../../../src/tools/replay/examination/compare-members.js';
import type { OpenMember } from '../../../src/tools/replay/examination/examine-member.js';

const database = (appliedIndex: number, revision = 1, fault?: string) => ({
  position: { appliedIndex },
  verdict: { isSound: true, checked: { revision } },
  fault,
});

/** A log with the entries from `firstIndex` to `lastIndex`. `odd` changes one of them. */
function log(
  firstIndex: number,
  lastIndex: number,
  more = {},
  odd: { index?: number; [field: string]: unknown } = {},
) {
  const runs = [{ firstIndex, lastIndex, isVerified: true }];
  const outline = {
    firstIndex,
    lastIndex,
    runs,
    lastTerm: 2,
    snapshots: [],
    hardState: { commit: lastIndex },
    identity: { clusterId: 7n },
    ...more,
  };
  const entries = async (take: (entry: object) => void, { from = 0, to = lastIndex }) => {
    for (let index = Math.max(from, firstIndex); index <= Math.min(to, lastIndex); index++) {
      take({
        index,
        term: 2,
        data: Buffer.from('same'),
        isVerified: true,
        status: 'committed',
        ...(index === odd.index && odd),
      });
    }
  };
  return { outline, entries };
}

const member = (parts: object) =>
  ({
    files: { dataDirectory: 'm' },
    members: [],
    loggedIds: [],
    ...parts,
  }) as unknown as OpenMember;
const ids = (...all: bigint[]) => all.map((id) => ({ id }));

describe('two directories', () => {
  const restored = {
    reader: log(1, 5, { snapshots: [{ index: 3, term: 1 }] }),
    database: database(5, 50),
  };
  const later = { reader: log(6, 9), database: database(9, 49) };
  const other = { index: 15, data: Buffer.from('other') };
  const whole = { reader: log(1, 30) };

  it.each([
    ['clusters: ', whole, { reader: log(1, 30, { identity: { clusterId: 8n } }) }],
    ['clusters', { members: ids(1n) }, { ...whole, loggedIds: [2n] }],
    ['clusters', { members: ids(1n) }, { ...whole, members: ids(2n) }],
    ['histories', restored, later],
    ['histories', restored, { database: database(9, 49) }],
    ['histories', restored, { reader: log(1, 9, { beginsEmpty: true }) }],
    ['histories', whole, { reader: log(1, 90, {}, other) }],
    ['histories', whole, { reader: log(1, 30, {}, { index: 30, term: 3 }) }],
  ])('have different %s (%#)', async (what, one, other) => {
    for (const pair of [
      [one, other],
      [other, one],
    ]) {
      expect(await mismatchOf(pair.map(member))).toContain(`different ${what}`);
    }
  });

  it.each([
    ['one log lacks its ids', whole, { reader: log(1, 30, { identity: { clusterId: 0n } }) }],
    ['they share one member', { members: ids(1n, 2n) }, { members: ids(2n, 3n) }],
    ['one names no members', { members: ids(1n) }, {}],
    ['all members were replaced', { ...whole, members: ids(1n) }, { ...whole, members: ids(2n) }],
    ['neither was restored', { ...restored, reader: log(1, 5) }, later],
    [
      'one was emptied after a restore',
      restored,
      { reader: log(1, 3, { beginsEmpty: true, lastTerm: 1 }) },
    ],
    ['their logs share an entry', restored, { ...later, reader: log(5, 9) }],
    ['the revision has not fallen', restored, { ...later, database: database(9, 50) }],
    ['the lower revision is not the later one', restored, { ...later, database: database(5, 49) }],
    ['the later database is damaged', restored, { ...later, database: database(9, 49, 'fault') }],
    [
      'the restored database is damaged',
      { ...restored, database: database(5, 50, 'fault') },
      later,
    ],
    ['the restored database is gone', { reader: restored.reader }, later],
    ['the later database is gone', restored, { reader: later.reader }],
    [
      'a differing entry is damaged',
      whole,
      { reader: log(1, 30, {}, { ...other, isVerified: false }) },
    ],
    [
      'a differing entry is in doubt',
      whole,
      { reader: log(1, 30, {}, { ...other, status: 'uncertain' }) },
    ],
    ['a differing entry is of term 1', whole, { reader: log(1, 30, {}, { ...other, term: 1 }) }],
  ])('may belong together if %s', async (_, one, other) => {
    expect(await mismatchOf([one, other].map(member))).toBeUndefined();
  });

  it.each([
    { isDatabaseForeign: true },
    { files: { isInUse: true } },
    { database: { position: {} } },
    { database: { verdict: { isSound: true } } },
  ])('are not read for a comparison with %j', async (more) => {
    const members = [{ database: database(5) }, { database: database(5), ...more }].map(member);
    expect(await compareMembers({} as never, members)).toEqual({ differences: [], disputed: [] });
  });
});

it.each([
  [9, { database: database(5), reader: log(6, 9) }],
  [5, { database: database(5), reader: log(7, 9) }],
  [5, { database: database(5) }],
  [0, { database: database(5, 1, 'fault'), reader: log(6, 9) }],
  [0, { database: database(5), isDatabaseForeign: true }],
  [0, { reader: log(1, 9) }],
  [9, { reader: log(1, 9, { beginsEmpty: true }) }],
])('the files of a member reach entry %i (%#)', (reach, parts) => {
  expect(reachOf(member(parts))).toBe(reach);
});

it('a database that cannot be read has no entry and no revision', () => {
  for (const examined of [{}, { verdict: { isSound: false } }] as never[]) {
    expect([indexOf({ examined }), revisionOf(examined)]).toEqual([0, 0]);
  }
});

describe('a difference at revision 5', () => {
  const unchecked = (uncheckedRevision: number, checksumsProveAfter = Infinity) => ({
    agreement: { uncheckedRevision },
    checksumsProveAfter,
  });
  it.each([
    ['nothing decides it', unchecked(5), unchecked(5), undefined, [1, 1]],
    ['one log confirms that revision', unchecked(4), unchecked(5), undefined, [0, 1]],
    ['one has checksums', unchecked(5, 0), unchecked(5), undefined, [0, 1]],
    ['one has only the checksums of an import', unchecked(5, 5), unchecked(5), undefined, [1, 1]],
    ['both are confirmed', unchecked(0), unchecked(0), undefined, [1, 1]],
    ['one is damaged', unchecked(5), { fault: 'fault' }, undefined, [0, 1]],
    ['a third member agrees', unchecked(5), unchecked(5), { confirmed: 5 }, [0, 1]],
    ['it has not got so far', unchecked(5), unchecked(5), { confirmed: 4 }, [1, 1]],
    ['it differs later', unchecked(5), unchecked(5), { confirmed: 6, revision: 7 }, [1, 1]],
    ['it agrees against a log', unchecked(5), unchecked(4), { confirmed: 5 }, [1, 0]],
  ])('if %s', (_, one, other, third, expected) => {
    const [a, b, c] = [one, other, unchecked(9)].map((examined) => ({ examined }));
    const pairs = [
      { sides: [a, b], revision: 5, confirmed: 4 },
      ...(third ? [{ sides: [c, a], ...third }] : []),
    ];
    expect([a, b].map((each) => disputesOf(each as never, pairs as never).length)).toEqual(
      expected,
    );
  });
});

describe('the small buckets', () => {
  const row = (value: Buffer, key = 'k'): Row[] => [[Buffer.from(key), value]];
  const lease = (TTL: number, RemainingTTL = 0) => ({
    lease: row(Lease.encode({ ID: 1n, TTL, RemainingTTL }).finish()),
  });
  const user = (password: string, ...roles: string[]) => ({
    authUsers: row(User.encode(User.create({ password: Buffer.from(password), roles })).finish()),
  });
  const role = (...keys: string[]) => {
    const keyPermission = keys.map((key) => ({
      permType: 0 as const,
      key: Buffer.from(key, 'latin1'),
      rangeEnd: Buffer.alloc(0),
    }));
    return { authRoles: row(Role.encode(Role.create({ keyPermission })).finish()) };
  };
  const hash = (salt: string, digest: string) => user(salt.repeat(29) + digest.repeat(31));
  const enabled = (byte: number) => ({ auth: row(Buffer.from([byte])) });
  const ALL = ['replay', 'member'] as const;

  it.each<[string, Record<string, Row[]>, Record<string, Row[]>, readonly string[]]>([
    ['leases', lease(600), lease(601), ALL],
    ['leases', lease(1), lease(75, 9), []],
    ['leases', lease(600), {}, ALL],
    ['settings of authentication', enabled(1), enabled(0), ALL],
    ['settings of authentication', enabled(1), enabled(1), []],
    ['settings of authentication', {}, enabled(0), []],
    ['users', user('', 'a'), user('', 'b'), ALL],
    ['users', user('', 'a', 'b'), user('', 'b', 'a'), []],
    ['users', user('p'), {}, ALL],
    ['roles', role('\xfe'), role('\xff'), ALL],
    ['roles', role('a', 'b'), role('b', 'a', 'a'), []],
    ['passwords', hash('s', 'd'), hash('s', 'd'), []],
    ['passwords', hash('s', 'd'), hash('s', 'e'), ALL],
    ['passwords', hash('s', 'd'), hash('t', 'd'), ALL],
    ['passwords', hash('s', 'd'), hash('t', 'e'), ['replay']],
    ['passwords', hash('s', 'd'), user(''), []],
  ])('are compared by the meaning of their %s (%#)', async (part, one, other, differing) => {
    const [a, b] = [(name: string) => one[name] ?? [], (name: string) => other[name] ?? []];
    for (const source of ALL) {
      const expected = differing.includes(source) ? part : undefined;
      expect([await differentPart(a, b, source), await differentPart(b, a, source)]).toEqual([
        expected,
        expected,
      ]);
    }
  });
});
