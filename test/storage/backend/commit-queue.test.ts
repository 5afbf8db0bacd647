import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BatchTimer } from '../../../src/storage/backend/batch-timer.js';
import { CommitQueue } from '../../../src/storage/backend/commit-queue.js';
import { ManualClock } from '../../support/manual-clock.js';

it('writes each batch once if an empty one has waited before it', async () => {
  const written: (string | undefined)[] = [];
  const queue = new CommitQueue({
    newTimer: (onDue) => new BatchTimer(new ManualClock(), {}, onDue),
    write: async (batch) => {
      written.push(batch.tables.key.lastKey);
      await nextTurn();
    },
    onCommitted: () => {},
    openSnapshot: () => expect.unreachable(),
    onFatal: (error) => expect.unreachable(error.message),
  });
  // As during a defragmentation.
  await queue.pause();
  const commits = [queue.commit()];
  queue.set('key', 'first', Buffer.of(1));
  commits.push(queue.commit());
  queue.resume();
  queue.set('key', 'second', Buffer.of(2));
  commits.push(queue.commit());
  await Promise.all(commits);
  expect(written).toEqual(['first', 'second']);
});
