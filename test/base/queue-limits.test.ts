import { expect, it } from 'vitest';
import { queueLimits } from '../../src/base/queue-limits.js';
import { PendingRequests } from '../../src/member/proposals/pending-requests.js';
import { ManualClock } from '../support/manual-clock.js';

const MEBIBYTE = 2 ** 20;

it.each([
  [64, [16, 16, 16]],
  [512, [64, 16, 16]],
  [2048, [256, 64, 32]],
  [65_536, [512, 128, 64]],
])('with %d MiB of memory, proposals, commits and peers get %j MiB', (memory, expected) => {
  const { proposalBytes, commitBytes, peerBytes } = queueLimits(memory * MEBIBYTE);
  expect([proposalBytes, commitBytes, peerBytes].map((bytes) => bytes / MEBIBYTE)).toEqual(
    expected,
  );
});

it('a member with little memory takes no more proposals than its share', () => {
  const { proposalBytes } = queueLimits(256 * MEBIBYTE);
  const late = () => new Error('too late');
  const pending = new PendingRequests(new ManualClock(), 1000, late, undefined, proposalBytes);
  const entry = Buffer.alloc(MEBIBYTE);
  for (let id = 1n; !pending.isFull; id++) pending.add(id, undefined, entry);
  expect(pending.size).toBe(32);
});
