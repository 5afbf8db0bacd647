import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { TermPoll } from '../../src/member/repair/term-poll.js';
import { MessageType, newMessage } from '../../src/raft/types.js';
import { ManualClock } from '../support/manual-clock.js';

/** Member 1 has lost its log. Member 2 is sound, and member 3 gives the answer under test. */
it.each([
  ['has followed a leader', { term: 2, reject: true }, 3],
  ['grants the pre-vote, because its own log is empty', { term: 1, reject: false }, undefined],
  ['has only the first entries of a new cluster', { term: 1, reject: true }, undefined],
])('a poll for the term, with a second voter that %s', async (_, given, term) => {
  const clock = new ManualClock();
  const identity = { memberId: 1n, clusterId: 9n };
  const members = [1n, 2n, 3n].map((id) => {
    return {
      id,
      name: `m${id}`,
      peerUrls: [`http://${id}`],
      clientUrls: ['url'],
      isLearner: false,
    };
  });
  const transport = { start() {}, async stop() {}, send() {}, addPeer() {} };
  const poll = new TermPoll({
    knownUrls: [['http://2']],
    identify: () => identity,
    identity,
    witness: undefined,
    lastResort: '',
    calls: { members: async () => ({ clusterId: 9n, members }) },
    createTransport: () => transport,
    clock,
    logger: silentLogger,
    heartbeatMillis: 100,
    electionTicks: 10,
    removedError: () => new Error('removed'),
  } as never);
  let found: number | undefined;
  void poll.run().then((result) => {
    found = result?.term;
  });
  const answer = newMessage(MessageType.PreVoteResp, 1n);
  poll.receive({ ...answer, from: 2n, term: 2, reject: true });
  poll.receive({ ...answer, from: 3n, ...given });
  for (let tick = 0; tick < 600; tick++) {
    await setImmediate();
    clock.advance(100);
  }
  expect(found).toBe(term);
});
