import { expect, it } from 'vitest';
import { encodeConfChange } from '../../../src/raft/confchange/codec.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import { knownMembers } from '../../../src/tools/replay/examination/known-members.js';

const FIRST = { id: 1n, peerUrls: ['http://a:2380'], isLearner: false, name: 'a', clientUrls: [] };
const SECOND = { ...FIRST, id: 2n, peerUrls: ['http://b:2380'], name: '' };
const ADDED_AT = 10;

function addition(isLearner: boolean) {
  const type = isLearner ? ConfChangeType.AddLearnerNode : ConfChangeType.AddNode;
  const context = Buffer.from(JSON.stringify({ id: 2, peerURLs: SECOND.peerUrls, isLearner }));
  return { term: 2, index: ADDED_AT, ...encodeConfChange({ id: 0n, type, nodeId: 2n, context }) };
}

it.each([
  ['drops a learner that it has applied and lacks', true, ADDED_AT, [FIRST], [1n]],
  ['keeps a learner that it lists', true, ADDED_AT, [FIRST, SECOND], [1n, 2n]],
  ['keeps a learner that it has not applied yet', true, ADDED_AT - 1, [FIRST], [1n, 2n]],
  ['keeps a learner if it lists nobody', true, ADDED_AT, [], [1n, 2n]],
  ['keeps a voter that it lacks', false, ADDED_AT, [FIRST], [1n, 2n]],
])('the database %s', (_, isLearner, index, members, expected) => {
  const start = { index: 1, members: [FIRST] };
  const { current } = knownMembers(start, [addition(isLearner)], { index, members });
  expect(current.map(({ id }) => id)).toEqual(expected);
});
