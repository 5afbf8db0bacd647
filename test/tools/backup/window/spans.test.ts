import { describe, expect, it } from 'vitest';
import { parseAge } from '../../../../src/base/duration.js';
import { lengthText, without } from '../../../../src/base/period.js';
import {
  inOrderOfMaking,
  isInFuture,
  laterNames,
} from '../../../../src/tools/backup/backup-order.js';
import { clockWarning, laterOrphan } from '../../../../src/tools/backup/inventory.js';
import { planRecovery } from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import type { Chain } from '../../../../src/tools/backup/segments/chain.js';
import { historyChanges } from '../../../../src/tools/backup/timelines.js';
import { windowProblems } from '../../../../src/tools/backup/window.js';
import { backup, DAY, dayOf, type Listed, listing, nameOf, timeOf } from './listing.js';
import { MemoryStore } from './memory-store.js';

/** Writes each span as `HISTORY: REVISIONS, DAYS`, with `?DAYS` for each period without times. */
function spans(...backups: Listed[]): string[] {
  return listing(backups).spans.map((span) => {
    const days = [span, ...span.untimed].map(
      (at) => `${dayOf(at.fromMillis)}-${dayOf(at.untilMillis)}`,
    );
    return `${span.history}: ${span.fromRevision}-${span.toRevision}, ${days.join(' ?')}`;
  });
}

const FIRST = backup(1, 10, [
  [11, 15, 2],
  [16, 20, 3],
]);

describe('spans', () => {
  it.each<[string, Listed[], string[]]>([
    ['reach the end of the changes', [FIRST], ['0: 10-20, 1-3']],
    ['begin at the compaction', [backup(1, 10, [], { compactRevision: 4 })], ['0: 4-10, 1-1']],
    ['begin at 1 without one', [backup(1, 10, [], { compactRevision: -1 })], ['0: 1-10, 1-1']],
    [
      'begin when the backup is complete',
      [backup(1, 9, [], { durationMillis: DAY })],
      ['0: 9-9, 2-2'],
    ],
    ['go on while nothing changes', [backup(1, 10, [[11, 10, 5]])], ['0: 10-10, 1-5']],
    [
      'join a backup that the changes reach',
      [FIRST, backup(4, 20, [[21, 30, 6]])],
      ['0: 10-30, 1-6'],
    ],
    ['join the next revision, without its time', [FIRST, backup(4, 21)], ['0: 10-21, 1-4 ?3-4']],
    [
      'end where one revision is missing',
      [FIRST, backup(4, 22)],
      ['0: 10-20, 1-3', '0: 22-22, 4-4'],
    ],
    ['pass a backup that nobody extends', [FIRST, backup(2, 12), backup(4, 20)], ['0: 10-20, 1-4']],
    [
      'pass a shorter chain',
      [FIRST, backup(2, 12, [[13, 14, 2.5]]), backup(4, 20)],
      ['0: 10-20, 1-4'],
    ],
    [
      'have times across backups of one state',
      [FIRST, backup(4, 20), backup(5, 20)],
      ['0: 10-20, 1-5'],
    ],
    [
      'do not begin with a later backup that is dated early',
      [backup(3, 10), backup(1, 10)],
      ['0: 10-10, 3-3'],
    ],
    [
      'take the times of the later of two chains that end alike',
      [backup(1, 10, [[11, 20, 1, true]]), backup(2, 15, [[16, 20, 3]]), backup(4, 20)],
      ['0: 10-20, 1-4 ?1-2'],
    ],
    [
      'begin with the first backup, though a later one has older history',
      [backup(1, 10), backup(2, 11), backup(3, 12, [], { compactRevision: 1 })],
      ['0: 1-12, 1-3 ?1-3'],
    ],
    ['end with the highest revision', [FIRST, backup(4, 18)], ['0: 10-20, 1-3']],
    [
      'have no times between single backups',
      [backup(1, 10), backup(2, 10)],
      ['0: 10-10, 1-2 ?1-2'],
    ],
    [
      'have no times while a follower catches up',
      [backup(1, 10, [[11, 20, 1, true]]), backup(4, 20)],
      ['0: 10-20, 1-4 ?1-4'],
    ],
    [
      'have no times in a pause',
      [backup(1, 10, [[11, 20, 5]], { untimed: [2, 3] })],
      ['0: 10-20, 1-5 ?2-3'],
    ],
    [
      'have no times that occur twice',
      [
        backup(1, 10, [
          [11, 11, 4],
          [12, 12, 2],
          [13, 13, 5],
        ]),
      ],
      ['0: 10-13, 1-5 ?2-4'],
    ],
    [
      'end at a lost file',
      [
        backup(1, 10, [
          [11, 12, 2],
          [14, 15, 4],
        ]),
      ],
      ['0: 10-12, 1-2'],
    ],
    [
      'are joined by a backup with older history',
      [backup(1, 10), backup(2, 20), backup(3, 30, [], { compactRevision: 5 })],
      ['0: 5-30, 1-3 ?1-3'],
    ],
    [
      'leave out a damaged backup',
      [FIRST, backup(3, 20, [[21, 30, 4]], { verification: { problem: 'cut' } })],
      ['0: 10-20, 1-3'],
    ],
    [
      'do not begin in the future',
      [backup(400, 10), backup(2, 11), backup(3, 12)],
      ['0: 10-12, 2-3 ?2-3'],
    ],
    [
      'do not end in the future',
      [backup(400, 10), backup(2, 10, [[11, 10, 3]])],
      ['0: 10-10, 2-3'],
    ],
    [
      'end in the future if the newest state does',
      [backup(1, 10), backup(400, 11)],
      ['0: 10-11, 1-400 ?1-400'],
    ],
  ])('%s', (_title, backups, expected) => {
    expect(spans(...backups)).toEqual(expected);
  });

  it('lose only what depends on an archived or damaged file', () => {
    const archived = (at: number): Listed => ({
      ...FIRST,
      files: FIRST.files.map((file, index) =>
        index === at ? { ...file, isArchived: true } : file,
      ),
    });
    expect(spans(archived(0), backup(4, 20))).toEqual(['0: 20-20, 4-4']);
    expect(spans(archived(2))).toEqual(['0: 10-15, 1-2']);
    const verification = { damaged_file: FIRST.files[2]?.name };
    expect(spans({ ...FIRST, manifest: { ...FIRST.manifest, verification } })).toEqual([
      '0: 10-15, 1-2',
    ]);
    const doubled = backup(
      1,
      10,
      [
        [11, 15, 2],
        [16, 20, 3],
        [14, 19, 3],
      ],
      { verification },
    );
    expect(spans(doubled)).toEqual(['0: 10-19, 1-3']);
  });
});

describe('histories', () => {
  const diverged = { diverged: true, diverged_from: nameOf(1) } as const;

  it.each<[string, Listed[], number[]]>([
    ['a lower revision', [backup(4, 9)], [1, 1]],
    [
      'a lower revision under an earlier date',
      [backup(0, 9, [], { made_after: [nameOf(1)] })],
      [1, 1],
    ],
    ['a new log', [backup(4, 15, [], { raftIndex: 3 })], [1, 1]],
    [
      'a new log at the same revision',
      [backup(4, 20), backup(5, 20, [], { raftIndex: 3 })],
      [2, 1],
    ],
    ['a member that has saved less', [backup(4, 20), backup(5, 20, [], { raftIndex: 19 })], [3]],
    ['a lower term', [backup(4, 15, [], { raftTerm: 1 })], [1, 1]],
    ['too few entries', [backup(4, 30, [], { raftIndex: 29 })], [1, 1]],
    ['too few entries for changes that are stored', [backup(4, 20, [], { raftIndex: 12 })], [2]],
    ['a lost compaction', [backup(4, 30, [], { compactRevision: -1 })], [1, 1]],
    [
      'two reports of one change',
      [backup(4, 30, [], diverged), backup(5, 31, [], diverged)],
      [1, 2],
    ],
    ['a follower whose clock is behind', [backup(4, 15)], [2]],
    ['the same from an earlier release', [backup(4, 15, [], { made_after: undefined })], [1, 1]],
    ['a foreign backup in between', [backup(4, 5, [], { clusterId: 'f' }), backup(5, 20)], [1, 2]],
    ['a deletion of all keys', [backup(4, 20, [], { keys: 0 })], [2]],
  ])('after %s', (_title, later, lengths) => {
    expect(listing([FIRST, ...later]).timelines.map(({ chains }) => chains.length)).toEqual(
      lengths,
    );
  });

  it('name the backup whose changes went furthest before a loss', () => {
    const { chains } = listing([FIRST, backup(2, 12), backup(4, 2)]);
    expect(historyChanges(chains)).toMatchObject([
      { before: { name: nameOf(1) }, lastRevision: 20 },
    ]);
  });
});

describe('the order of backups', () => {
  const days = (...backups: Listed[]) =>
    inOrderOfMaking(
      backups
        .map(({ manifest }) => ({ name: manifest.name, manifest }))
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
      timeOf(100),
    ).map(({ manifest }) => dayOf(Date.parse(manifest.startedAt)));

  it('is that in which they were made, whatever the clocks said and whichever is removed', () => {
    const dates = [5, 400, 6, -300, 50, 7, -299, 401, 8];
    const made: Listed[] = [];
    for (const day of dates) {
      const made_after = laterNames(
        made.flatMap(({ files }) => files),
        timeOf(day),
      );
      made.push(backup(day, 10, [], { made_after }));
    }
    for (let at = 0; at <= dates.length; at++) {
      expect(days(...made.toSpliced(at, 1))).toEqual(dates.toSpliced(at, 1));
    }
  });

  it('goes by the revision if an earlier release has dated one in the future', () => {
    const old = (day: number, revision: number, clusterId = 'c') =>
      backup(day, revision, [], { made_after: undefined, clusterId });
    expect(days(old(1, 10), old(400, 10), old(2, 11))).toEqual([1, 400, 2]);
    expect(days(old(1, 20), old(2, 10))).toEqual([1, 2]);
    expect(days(old(400, 20), old(401, 10))).toEqual([400, 401]);
    expect(days(old(1, 20), old(400, 10, 'f'))).toEqual([1, 400]);
  });

  it('tolerates five minutes, and warns of more', () => {
    expect([300_000, 300_001].map((millis) => isInFuture(millis, 0))).toEqual([false, true]);
    expect(clockWarning(listing([FIRST], 3))).toBeUndefined();
    expect(clockWarning(listing([FIRST], 2))).toContain(`${nameOf(1)} has times in the future`);
  });
});

it.each([
  [21, 3, true],
  [20, 4, false],
  [21, 2, false],
  [21, 400, false],
])('changes without a backup up to revision %d of day %d are later: %s', (last, day, isLater) => {
  const inventory = listing([FIRST], 100, backup(2, 18, [[19, last, day]]).files.slice(1));
  expect(laterOrphan(inventory, inventory.chains[0] as Chain) !== undefined).toBe(isLater);
});

it.each<[Listed[], number, number, number, string[]]>([
  [[FIRST], 4, 3, 1, []],
  [[FIRST], 4, 3.5, 1, ['the states go back 3d, not 3d12h: there is no earlier backup']],
  [[FIRST], 4, 0, 0.5, ['the newest state is 1d old, more than 12h']],
  [[backup(4.001, 1)], 4, 0, 1, []],
  [
    [FIRST],
    2,
    1,
    1,
    ['the newest state is dated in the future, 2026-01-04T00:00:00.000Z: a clock is wrong'],
  ],
  [[FIRST, backup(4, 22)], 5, 2, 1, ['the states go back 1d, not 2d: revision 21 is missing']],
  [
    [FIRST, backup(4, 30)],
    5,
    2,
    1,
    ['the states go back 1d, not 2d: revisions 21 to 29 are missing'],
  ],
  [
    [FIRST, backup(4, 2)],
    5,
    2,
    1,
    [
      'the states go back 1d, not 2d: states around the restore that began timeline 2 may be missing',
    ],
  ],
  [[], 5, 0, 1, ['nothing can be restored']],
])('a window is judged: %#', (backups, today, window, maxAge, problems) => {
  const demand = { windowMillis: window * DAY, maxAgeMillis: maxAge * DAY };
  expect(windowProblems(listing(backups, today), demand)).toEqual(problems);
});

describe('periods', () => {
  it.each(['14d', '10d20h', '1h30m', '1d10s', '10m'])('%s is read and written', (text) => {
    expect(lengthText(parseAge(text, '--flag'))).toBe(text);
  });

  it.each(['', '14', '0d', '1ms', '-1d', '1.5d', '1d ', 'd'])('"%s" is refused', (text) => {
    expect(() => parseAge(text, '--flag')).toThrow(`invalid --flag "${text}"`);
  });

  it('are subtracted in any order', () => {
    const of = (fromMillis: number, untilMillis: number) => ({ fromMillis, untilMillis });
    const others = [of(12, 13), of(3, 7), of(4, 5), of(-2, 1), of(8, 8)];
    expect(without(of(0, 10), others)).toEqual([of(1, 3), of(7, 10)]);
    expect(without(of(5, 4), [])).toEqual([]);
  });
});

describe('a time', () => {
  const revisionOn = async (day: number, ...backups: Listed[]) =>
    (
      await planRecovery(await MemoryStore.with(), listing(backups).chains, {
        timeMillis: timeOf(day),
      })
    ).revision;
  const idle = backup(20, 10, [[11, 10, 25]]);

  it('that has come again does not mean the state of its first pass', async () => {
    const again = [idle, backup(15, 20), backup(18, 30), backup(27, 40)];
    await expect(revisionOn(24, ...again)).rejects.toThrow('it is unknown');
    expect(spans(...again)[0]).toBe('0: 10-10, 20-25 ?20-25');
  });

  it('keeps its state if a clock that was behind has skipped it', async () => {
    expect(await revisionOn(24, idle, backup(15, 20), backup(27, 40))).toBe(10);
    const corrected = backup(18, 30, [], { untimed: [19, 26] });
    expect(await revisionOn(24, idle, backup(15, 20), corrected, backup(27, 40))).toBe(10);
  });

  it.each([
    ['up to the last backup', [backup(15, 20), backup(18, 30), backup(22, 40)], ' ?20-22'],
    [
      'despite a pause of two hours',
      [backup(15, 20), backup(18, 30, [], { untimed: [21, 21 + 1 / 12] }), backup(22, 40)],
      ' ?20-22',
    ],
    ['not after one early date', [backup(15, 20, [[21, 21, 22]])], ''],
    [
      'not if the next date is right again',
      [backup(15, 20), backup(20, 30, [], { name: nameOf(21) }), backup(22, 40)],
      '',
    ],
  ])('has come again: %s', (_title, later, untimed) => {
    expect(spans(idle, ...later)[0]).toBe(`0: 10-10, 20-25${untimed}`);
  });

  it('that has come again means the states of its second pass', () => {
    expect(spans(idle, backup(15, 20, [[21, 21, 17]]), backup(18, 30))[1]).toBe('0: 20-21, 15-17');
  });

  it('during a long backup comes from the changes, not from its snapshot', async () => {
    const slow = backup(2, 15, [], { durationMillis: 2 * DAY });
    expect(await revisionOn(3, FIRST, slow)).toBe(20);
    await expect(revisionOn(3.5, FIRST, slow)).rejects.toThrow('do not have the changes');
  });
});
