import { expect, it } from 'vitest';
import type { EntryRange } from '../../../src/storage/offline/log-reader.js';
import { type EntryLog, mergeLogs } from '../../../src/storage/offline/merged-log.js';
import { seededRandom } from '../../support/seeded-random.js';

const MARKS = { committed: '', pending: '+', uncertain: '?', replaced: '!' };

/**
 * @param text the term of each entry from 1 on. `_` is a missing entry, `x` one with a wrong
 *   checksum, and `|` follows the last that is committed. `@N` is the member's term, and `?N` the
 *   last entry that it knows was not replaced
 */
function logOf(text: string, name: string): EntryLog {
  const [body = ''] = text.split(' ');
  const terms = body.replace('|', '');
  const certainIndex = Number(/\?(\d)/.exec(text)?.[1] ?? Number.POSITIVE_INFINITY);
  const runs = [...terms.matchAll(/([\dx])\1*/g)].map(({ 0: run, index }) => ({
    term: Number(run[0]) || 9,
    firstIndex: index + 1,
    lastIndex: index + run.length,
    certainIndex,
    isVerified: run[0] !== 'x',
  }));
  const hardState = {
    commit: Math.max(0, body.indexOf('|')),
    term: Number(/@(\d)/.exec(text)?.[1] ?? 1),
  };
  const entries: EntryLog['entries'] = async (take, { from = 1, to = terms.length } = {}) => {
    for (let index = from; index <= to; index++) {
      await take({ index, term: Number(terms[index - 1]), data: Buffer.from(name) } as never);
    }
  };
  const outline = { runs, hardState, snapshots: [name], beginsEmpty: name === 'a' };
  return { outline, entries } as unknown as EntryLog;
}

const logsOf = (texts: readonly string[]) =>
  texts.map((text, at) => logOf(text, 'abcde'[at] ?? ''));

async function merged(texts: readonly string[], applied = 0, range?: EntryRange) {
  const words: string[] = [];
  await mergeLogs(logsOf(texts), applied)?.entries(({ index, term, data, status }) => {
    expect(index).toBeGreaterThan(words.length);
    words[index - 1] = `${data}${term}${MARKS[status]}`;
  }, range);
  return Array.from(words, (word = '_') => word).join(' ');
}

it.each([
  ['the longer log of one term', ['1|2', '1|22'], 'b1 b2+ b2+'],
  ['the later term over the longer log', ['1|222', '1|3'], 'b1 b3+'],
  ['the highest commit index', ['1|22', '12|'], 'b1 b2 a2+'],
  ['an entry that its holder knows is committed', ['1|_4', '1|3', '12|'], 'c1 c2 a4+'],
  ['an entry of the same leader', ['1|_2', '1|2'], 'b1 b2+ a2+'],
  ['what a log has before a chosen entry', ['1|_33', '1|23'], 'b1 b2+ a3+ a3+'],
  ['the same, if an unrelated entry has a later term', ['1|24', '1|3'], 'a1 a2+ a4+'],
  [
    'an unconfirmed entry of the latest earlier term, in doubt',
    ['1|_4', '1|2', '1|3'],
    'c1 c3? a4+',
  ],
  ['the entries before an unconfirmed one, in doubt too', ['1|__4', '1|22'], 'b1 b2? b2? a4+'],
  ['no entry whose term is above that of the next', ['1|_24', '1|3'], 'a1 _ a2+ a4+'],
  [
    'no entry whose term is below that of a certain one before it',
    ['13|_4', '1|22'],
    'a1 a3 _ a4+',
  ],
  ['no entry with a wrong checksum', ['1x2|x'], 'a1 _ a2'],
  ['entries before a lost part that may have replaced them, in doubt', ['1|23 ?1'], 'a1 a2? a3+'],
  ['the last entry that is known not to be replaced', ['1|23 ?2'], 'a1 a2+ a3+'],
  ['in doubt, what a later leader may have replaced', ['1|2', '1_| @3'], 'a1 a2?'],
  ['the same without doubt, if there was no later leader', ['1|2', '1_| @2'], 'a1 a2'],
  ['entries that no later leader has committed anything for', ['1|2', '1| @3'], 'a1 a2+'],
  ['the other log, if one is empty', ['', '12|'], 'b1 b2'],
])('a merge takes %s', async (_, logs, expected) => {
  expect(await merged(logs)).toBe(expected);
});

it('an entry that a database has is committed, but perhaps by a later leader', async () => {
  expect(await merged(['1|2 @3'], 2)).toBe('a1 a2?');
});

it('a merged log gives ranges of entries, and describes itself', async () => {
  const texts = ['_11__3|', '111|'];
  expect(await merged(texts, 0, { from: 2, to: 2 })).toBe('_ a1');
  expect(mergeLogs(logsOf(texts))).toMatchObject({
    only: undefined,
    outline: {
      firstIndex: 1,
      lastIndex: 6,
      lastTerm: 3,
      gaps: [{ from: 4, to: 5 }],
      hardState: { commit: 6, term: 1 },
      snapshots: ['a', 'b'],
      beginsEmpty: true,
    },
  });
  const logs = logsOf(['_1|', '_12|']);
  expect(mergeLogs(logs)).toMatchObject({
    only: logs[1],
    outline: { firstIndex: 2, gaps: [], beginsEmpty: false },
  });
  expect(mergeLogs([logOf('1|', 'b')])?.outline.beginsEmpty).toBe(false);
  expect(mergeLogs(logsOf(['']))?.outline).toMatchObject({ firstIndex: 0, lastIndex: 0 });
  expect(mergeLogs([])).toBeUndefined();
});

it('every entry that Raft has committed comes back, or is missing or in doubt behind damage', async () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = seededRandom(seed);
    const members = [0, 1, 2].map(() => ({ log: '1', commit: 1, term: 1 }));
    let committed = '1';
    for (let term = 2; term <= 6; term++) {
      const rank = ({ log }: { log: string }) => 100 * Number(log.at(-1)) + log.length;
      const [leader, voter] = members
        .toSpliced(random.integer(3), 1)
        .sort((a, b) => rank(b) - rank(a));
      if (!leader || !voter) throw new Error('no majority');
      leader.term = voter.term = term;
      for (let count = random.integer(4); count > 0; count--) {
        leader.log += term;
        if (random.integer(2) === 0) continue;
        Object.assign(voter, { log: leader.log, commit: Math.max(voter.commit, leader.commit) });
        [committed, leader.commit] = [leader.log, leader.log.length];
      }
    }
    const isDamaged = seed % 2 === 0;
    const texts = members.map(({ log, commit, term }) => {
      const left = log.replace(/.(?!$)/g, (entry) =>
        isDamaged && random.integer(3) === 0 ? '_' : entry,
      );
      return `${left.slice(0, commit)}|${left.slice(commit)} @${term}`;
    });
    const words = (await merged(texts)).split(' ').slice(0, committed.length);
    const terms = words.map((word, at) =>
      isDamaged && /[_?]/.test(word) ? committed[at] : word[1],
    );
    expect(terms.join(''), texts.join()).toBe(committed);
  }
});
