import { expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { LeaderFeed } from '../../../src/member/repair/leader-feed.js';
import { type Message, MessageType, newMessage } from '../../../src/raft/types.js';

const [SELF, LEADER, TERM] = [1n, 2n, 4];

function waitingMember() {
  const sent: Message[] = [];
  const feed = new LeaderFeed({
    id: SELF,
    voter: { leader: LEADER, term: TERM },
    logger: silentLogger,
    neededIndex: 80,
    successors: () => [],
    send: (messages) => sent.push(...messages),
    apply: async () => {},
    onDone: () => {},
    onFatal: (error) => expect.unreachable(String(error)),
  });
  /** Returns whether the append after this index is rejected. */
  const rejects = (index: number): boolean => {
    feed.receiveAppend({ ...newMessage(MessageType.App, SELF), from: LEADER, term: TERM, index });
    return sent.pop()?.reject === true;
  };
  return { feed, rejects };
}

it('ends the exchange with a leader that repeats its append, until the next round', () => {
  const { feed, rejects } = waitingMember();
  const answers = Array.from({ length: 100 }, () => rejects(80));
  expect(answers.slice(0, 2)).toEqual([true, true]);
  expect(answers.slice(10)).not.toContain(true);
  feed.round();
  expect(rejects(80)).toBe(true);
});

it('answers every step of a leader that goes back through its log', () => {
  const { rejects } = waitingMember();
  expect(Array.from({ length: 80 }, (_, step) => rejects(80 - step))).not.toContain(false);
});
