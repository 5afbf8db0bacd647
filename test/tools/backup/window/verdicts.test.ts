import { describe, expect, it } from 'vitest';
import { ManifestError } from '../../../../src/tools/backup/manifest.js';
import {
  parseKeepRules,
  parseRetention,
  type Retention,
} from '../../../../src/tools/backup/retention/policy.js';
import { chainsWithin } from '../../../../src/tools/backup/retention/recovery-window.js';
import { judgeBackups } from '../../../../src/tools/backup/retention/retention.js';
import { backup, DAY, dayOf, type Listed, listing, nameOf, timeOf } from './listing.js';

const retention = (keep: string, within: string) => parseRetention(keep, within) as Retention;

function verdicts(keep: string, within: string, ...backups: Listed[]): string[] {
  return judgeBackups(listing(backups), retention(keep, within)).map(
    ({ action, reason }) => `${action}: ${reason}`,
  );
}

const GONE = 'remove: no rule keeps it';
const LATEST = 'keep: it is the latest';

describe('a window of 14 days', () => {
  const needed = (today: number, ...backups: (number | Listed)[]): number[] => {
    const { chains } = listing(backups.map((at) => (typeof at === 'number' ? backup(at, 1) : at)));
    return chainsWithin(chains, 14 * DAY, timeOf(today)).map(({ manifest }) =>
      dayOf(Date.parse(manifest.startedAt)),
    );
  };

  it.each<[string, number, (number | Listed)[], number[]]>([
    ['needs the backup before its start', 20, [1, 5, 7, 20], [5, 7, 20]],
    ['needs none before one at its start', 20, [1, 5, 6, 20], [6, 20]],
    ['needs all of a young store', 20, [10, 15, 20], [10, 15, 20]],
    ['needs nothing of an empty one', 20, [], []],
    ['ends with the last changes', 30, [1, 5, 15, backup(20, 1, [[2, 2, 30]])], [15, 20]],
    ['may lie in one backup', 30, [1, backup(5, 1, [[2, 2, 30]])], [5]],
    [
      'needs an old backup whose changes reach into it',
      20,
      [0, backup(1, 1, [[2, 2, 7]]), 5, 20],
      [1, 5, 20],
    ],
    [
      'does not need one whose changes end at its start',
      20,
      [backup(1, 1, [[2, 2, 6]]), 5, 20],
      [5, 20],
    ],
    [
      'needs none before changes that begin at its start',
      20,
      [1, backup(6, 1, [[2, 2, 7]]), 20],
      [6, 20],
    ],
    ['stands still without new backups', 400, [1, 5, 7, 20], [5, 7, 20]],
    ['does not follow a backup from next week', 20, [1, 5, 7, 20, 27], [5, 7, 20, 27]],
    ['does not follow a clock that leaps', 400, [1, 5, 7, 20, 400], [5, 7, 20, 400]],
    ['takes 45 days for a leap', 65, [1, 5, 20, 65], [5, 20, 65]],
    ['takes 44 days for time that has passed', 64, [1, 5, 20, 64], [20, 64]],
    [
      'does not follow a jump that a follower saw',
      30,
      [1, 5, 7, backup(20, 1, [], { untimed: [20, 30] }), 30],
      [5, 7, 20, 30],
    ],
    ['survives a clock that is set back', -300, [1, 5, 7, 20, -300], [5, 7, 20, -300]],
    ['survives a clock before all backups', -300, [1, 5, 7, 20], [5, 7, 20]],
    ['survives one backup with an early date', 20, [1, 5, 7, 2, 20], [5, 7, 2, 20]],
    ['lets a backup from the future expire', 20, [400, 1, 5, 20], [5, 20]],
    ['lets rare backups expire', 500, [0, 100, 200, 300, 400, 500], [100, 200, 300, 400, 500]],
  ])('%s', (_title, today, backups, expected) => {
    expect(needed(today, ...backups)).toEqual(expected);
  });
});

describe('verdicts', () => {
  const followed = (day: number) =>
    backup(day, day * 10, [[day * 10 + 1, day * 10 + 2, day + 0.25]]);

  it('keep a window whole, and older backups of a rule without their changes', () => {
    expect(
      verdicts('1M:3', '2d', followed(1), backup(2, 20), ...[40, 70, 72].map(followed)),
    ).toEqual([
      'remove: its states are older than 2d, and no rule keeps it',
      'keep: the rule 1M:3 keeps it',
      'remove-changes: the rule 1M:3 keeps it, but its changes are older than 2d',
      'keep: it has states of the last 2d',
      'keep: it has states of the last 2d',
    ]);
  });

  it('keep the changes of a day without a window, and those of the kept backups', () => {
    const recent = 'keep: it has states of the last 1d';
    expect(verdicts('1M:2, 1w:2', '', ...[1, 40, 41, 42].map(followed), backup(42.5, 500))).toEqual(
      ['keep: the rule 1M:2 keeps it', GONE, recent, recent, recent],
    );
  });

  it('keep recent backups without changes only in a window', () => {
    const backups = [backup(1, 1), backup(1.5, 2)];
    expect(verdicts('1y:1', '', ...backups)).toEqual([GONE, LATEST]);
    expect(verdicts('', '1d', ...backups)[0]).toBe('keep: it has states of the last 1d');
  });

  it('do not rest a window on a damaged backup', () => {
    const damaged = backup(2, 20, [], { verification: { problem: 'cut' } });
    expect(verdicts('', '1d', backup(1, 10), damaged, backup(5, 50)).slice(0, 2)).toEqual([
      'keep: it has states of the last 1d',
      'keep: it is damaged: cut',
    ]);
  });

  it.each<[string, Listed]>([
    [
      'it is the last that passed a check',
      backup(1, 10, [], { verification: { verifiedAt: 'x' } }),
    ],
    ['it is the last that passed a drill', backup(1, 10, [], { verification: { drilledAt: 'x' } })],
    ['it is damaged: no start', backup(1, 10, [], { verification: { drillProblem: 'no start' } })],
    ['it belongs to another cluster than the latest backup', backup(1, 10, [], { clusterId: 'f' })],
    ['it is the last that backup follow has extended', followed(1)],
  ])('keep a backup because %s', (reason, old) => {
    expect(verdicts('1y:1', '', old, backup(5, 90), backup(9, 90))).toEqual([
      `keep: ${reason}`,
      GONE,
      LATEST,
    ]);
  });

  it('keep what a cluster has lost', () => {
    const around = 'keep: the history has changed right before or after it';
    const restored = [5, 6, 7, 1, 2, 5].map((revision, day) => backup(day, revision));
    expect(verdicts('1y:1', '', ...restored)).toEqual([
      GONE,
      'keep: it has later revisions than the latest backup',
      around,
      around,
      GONE,
      LATEST,
    ]);
    const emptied = [1, 1, 0, 0, 0].map((keys, day) => backup(day, day + 1, [], { keys }));
    expect(verdicts('1y:1', '', ...emptied)).toEqual([
      'keep: the latest backup has no keys',
      around,
      around,
      GONE,
      LATEST,
    ]);
  });

  it('keep the backup that was just made, and one that has overtaken it', () => {
    const made = backup(2, 1);
    const inventory = listing([
      backup(1, 1),
      made,
      backup(3, 1),
      backup(4, 1, [], { clusterId: 'f' }),
    ]);
    const actions = judgeBackups(inventory, { rules: [] }, made.manifest).map(
      ({ action }) => action,
    );
    expect(actions).toEqual(['remove', 'keep', 'keep', 'keep']);
  });

  it('keep everything if nothing is sound', () => {
    const damaged = backup(2, 20, [], { verification: { problem: 'cut' } });
    expect(verdicts('', '1d', damaged)).toEqual(['keep: it is damaged: cut']);
  });

  it('remove changes without a backup once the window has passed them', () => {
    const files = [1, 2, 4.75].flatMap((day) =>
      backup(day, 1, [[2, 2, day + 0.25]]).files.slice(1),
    );
    const listed = listing([backup(5, 50), backup(9, 90)], 100, files);
    const unread = { name: nameOf(2), file: '', manifest: new ManifestError('archived') };
    const inventory = { ...listed, entries: [unread, ...listed.entries] };
    const reason = 'only changes are left of it';
    expect(judgeBackups(inventory, retention('', '1d')).slice(0, 3)).toEqual([
      { name: nameOf(1), action: 'remove', reason },
      { name: nameOf(4.75), action: 'keep', reason },
      { name: nameOf(2), action: 'keep', reason: 'it cannot be judged: archived' },
    ]);
    expect(judgeBackups(inventory, retention('1d:1', ''))[0]?.action).toBe('keep');
  });
});

describe('rules', () => {
  it.each([
    ['10m', '2026-01-05T00:10Z', '2026-01-05T00:20Z'],
    ['2h', '2026-01-05T02:00Z', '2026-01-05T04:00Z'],
    ['1d', '2026-01-05', '2026-01-06'],
    ['3d', '2026-01-01', '2026-01-04'],
    ['1w', '2026-01-05', '2026-01-12'],
    ['3M', '2026-01-01', '2026-04-01'],
    ['2y', '2026-01-01', '2028-01-01'],
  ])('an interval of %s goes from %s to %s', (length, from, to) => {
    const [rule] = parseKeepRules(`${length}:1`) ?? [];
    const times = [from, to].flatMap((text) => [Date.parse(text) - 1, Date.parse(text)]);
    const numbers = times.map((millis) => rule?.intervalOf(new Date(millis)) ?? 0);
    expect(numbers.map((number) => number - (numbers[0] ?? 0))).toEqual([0, 1, 1, 2]);
  });

  it('are parsed with the longest window', () => {
    expect(parseRetention('', '')).toBeUndefined();
    expect(parseRetention('', '1d,2w,3h')).toEqual({ rules: [], withinMillis: 14 * DAY });
    expect(parseRetention(' 10min:12', '')).toMatchObject({
      rules: [{ count: 12, text: '10min:12' }],
    });
    for (const text of ['1d:2x', 'x1d:2', '1d:0', '0d:1']) {
      expect(() => parseRetention(text, '')).toThrow(`invalid --keep "${text}"`);
    }
    expect(() => parseRetention('', '14')).toThrow('invalid --keep-within "14"');
  });
});

it('the marks of a single backup expire like its changes', () => {
  const paused = backup(1, 10, [], { untimed: [1, 2] });
  expect(verdicts('1M:3', '1d', paused, backup(40, 20), backup(42, 30))[0]).toMatch(
    /^remove-changes/,
  );
});

it('the last changes that can be restored stay beside later ones that cannot', () => {
  const followed = [backup(1, 10, [[11, 12, 2]]), backup(3, 20, [[22, 23, 4]])];
  expect(verdicts('1y:1', '', ...followed, backup(8, 30), backup(10, 40))).toEqual([
    'keep: it is the last whose changes can be restored',
    'keep: it is the last that backup follow has extended',
    GONE,
    LATEST,
  ]);
});

it('a rule keeps the latest backup of each of its intervals, and no more', () => {
  const kept = 'keep: the rule 1d:3 keeps it';
  const backups = [1, 2, 2.5, 5, 6, 6.5].map((day) => backup(day, 1));
  expect(verdicts('1d:3', '', ...backups)).toEqual([GONE, GONE, kept, kept, GONE, LATEST]);
});
