import { expect, it } from 'vitest';
import { CommitNotices } from '../../../src/member/raft-loop/commit-notices.js';
import { EntryType, type Message, MessageType, newMessage } from '../../../src/raft/types.js';
import { ManualClock } from '../../support/manual-clock.js';

function setUp(isChanging = false) {
  const clock = new ManualClock();
  const sent: string[] = [];
  const notices = new CommitNotices({
    clock,
    isChanging: () => isChanging,
    transport: {
      send: (messages) => {
        for (const { type, to, entries, commit } of messages) {
          sent.push(
            `${type === MessageType.App ? `${entries.length} entries` : 'other'} ${commit} to ${to}`,
          );
        }
      },
    },
  });
  return { clock, sent, notices };
}

function append(to: bigint, commit: number, count: number): Message {
  const message = newMessage(MessageType.App, to);
  message.commit = commit;
  message.entries = Array.from({ length: count }, (_, index) => ({
    type: EntryType.Normal,
    term: 1,
    index,
    data: Buffer.alloc(0),
  }));
  return message;
}

it('sends the first notices after the current turn', () => {
  const { clock, sent, notices } = setUp();
  notices.send([append(2n, 5, 0), newMessage(MessageType.Heartbeat, 2n), append(3n, 5, 0)]);
  expect(sent).toEqual(['other 0 to 2']);
  clock.advance(0);
  expect(sent).toEqual(['other 0 to 2', '0 entries 5 to 2', '0 entries 5 to 3']);
  expect(clock.pendingTimers).toBe(0);
});

it('omits commit notices while new entries follow in quick succession', () => {
  const { clock, sent, notices } = setUp();
  notices.send([append(2n, 4, 0)]);
  for (let commit = 5; commit < 20; commit++) {
    clock.advance(1);
    notices.send([append(2n, commit, 1)]);
    notices.send([append(2n, commit + 1, 0)]);
  }
  expect(sent.slice(0, 3)).toEqual(['0 entries 4 to 2', '1 entries 5 to 2', '1 entries 6 to 2']);
  expect(sent).toHaveLength(16);
  clock.advance(10);
  expect(sent.slice(16)).toEqual(['0 entries 20 to 2']);
  expect(clock.pendingTimers).toBe(0);
});

it('stops delaying notices for a while if no entry followed a delayed notice', () => {
  const { clock, sent, notices } = setUp();
  const write = (commit: number): void => {
    notices.send([append(2n, commit, 1)]);
    notices.send([append(2n, commit + 1, 0)]);
  };
  write(1);
  clock.advance(1);
  write(2);
  clock.advance(1);
  expect(sent).toEqual(['1 entries 1 to 2', '0 entries 2 to 2', '1 entries 2 to 2']);
  clock.advance(5);
  expect(sent.splice(0)).toHaveLength(4);
  for (const commit of [3, 4, 5]) {
    write(commit);
    clock.advance(1);
    expect(sent.splice(0)).toEqual([`1 entries ${commit} to 2`, `0 entries ${commit + 1} to 2`]);
  }
});

it('sends a notice at once to a follower that forwards requests', () => {
  const { clock, sent, notices } = setUp();
  notices.noteForwarded(2n);
  notices.send([append(2n, 5, 0), append(3n, 5, 0)]);
  expect(sent).toEqual(['0 entries 5 to 2']);
  notices.stop();
  clock.advance(1000);
  notices.send([append(2n, 6, 0)]);
  clock.advance(0);
  expect(sent).toEqual(['0 entries 5 to 2', '0 entries 6 to 2']);
});

it('sends notices at once during a membership change', () => {
  const { sent, notices } = setUp(true);
  notices.send([append(2n, 5, 0)]);
  expect(sent).toEqual(['0 entries 5 to 2']);
});

it('keeps omitting notices if a fast client was late only once', () => {
  const { clock, sent, notices } = setUp();
  const write = (count: number): number => {
    sent.length = 0;
    for (let commit = 0; commit < count; commit++) {
      notices.send([append(2n, commit, 1)]);
      notices.send([append(2n, commit + 1, 0)]);
      clock.advance(1);
    }
    clock.advance(10);
    return sent.length - count;
  };
  // Only the first and the last notice of a series of writes are sent. After a short series,
  // delaying is suspended, so every notice is sent.
  expect([write(30), write(30), write(3), write(30)]).toEqual([2, 2, 2, 30]);
});
