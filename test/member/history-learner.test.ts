import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { History } from '../../src/member/history/history.js';
import { HistoryLearner } from '../../src/member/history/history-learner.js';

const [ONE, OTHER] = ['new/1111111111111111', 'new/2222222222222222'];
const VOTER = { name: '', peerUrls: [], clientUrls: [], isLearner: false };
const RESTORED = '5-3333333333333333/4444444444444444';

/** Returns the id of a leader with a compacted log, after its peers have sent these ids. */
function learnedFrom(voters: readonly string[], learners: readonly string[] = []): string {
  const history = new History({ id: { origin: 'new' }, keptClientUrls: false }, silentLogger);
  const peers = [...voters, ...learners].map((text, at) => ({
    ...VOTER,
    id: BigInt(at + 2),
    text,
    isLearner: at >= voters.length,
  }));
  const learner = new HistoryLearner({
    history,
    storage: { entries: () => [], firstIndex: () => 50, term: () => 7 },
    cluster: { localMemberId: 1n, members: () => [{ ...VOTER, id: 1n }, ...peers] },
    member: { leaderId: 1n, term: 7, appliedIndex: 60, transport: {} },
    saveHistory: async () => {},
    onFatal: (error) => expect.fail(String(error)),
  });
  for (const { id, text } of peers) history.admits(id, text);
  learner.onApplied(60);
  return history.text;
}

describe('a leader that lacks a part of its id', () => {
  it.each([[[ONE]], [[ONE, ONE]], [[OTHER, ONE, ONE]], [[ONE, '', ONE, ONE]]])(
    'takes it from half of the voters: %j',
    (voters) => expect(learnedFrom(voters)).toBe(ONE),
  );

  it.each([
    [[ONE, 'new/'], []],
    [[ONE, OTHER], []],
    [[ONE, ONE, '', ''], []],
    [[ONE, ''], [ONE]],
    [[RESTORED, RESTORED], []],
  ])('takes none that outdated peers may have sent: %j and learners %j', (voters, learners) =>
    expect(learnedFrom(voters, learners)).toBe('new/'),
  );
});
