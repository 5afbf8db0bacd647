import { expect, it, onTestFinished } from 'vitest';
import { Quota } from '../../src/member/alarm/quota.js';
import { requireSupportedVersions } from '../../src/member/bootstrap/version-rules.js';
import { attributesEntry } from '../../src/member/membership/entry-form.js';
import { LostEntriesError } from '../../src/member/repair/lost-entries-error.js';
import { RangeRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { Restarts } from '../../src/server/restarts.js';
import { guardLearner } from '../../src/server/services/learner-guard.js';
import { callContext } from '../sim/connection.js';
import { newDisks, startMember } from '../support/in-memory-member.js';
import { ManualClock } from '../support/manual-clock.js';

/* Refusals of a server, each beside the nearest case that it accepts. */

it.each(['storage', 'cluster'])('starts on its own %s version, but not on the next', (kind) => {
  const start = (version: string) => () =>
    requireSupportedVersions({ storage: undefined, cluster: undefined, [kind]: version });
  expect(start('3.7.99')).not.toThrow();
  expect(start('3.8.0')).toThrow('3.8');
});

it('takes a write that stays below the quota, and one that adds nothing to a full database', () => {
  expect([99, 100].map((cost) => new Quota(1000, () => 900).allows(cost))).toEqual([true, false]);
  expect(new Quota(1000, () => 2000).allows(0)).toBe(true);
});

it('takes a request of exactly the maximum size', async () => {
  const maxRequestBytes = 100;
  const { member } = await startMember(newDisks(), { maxRequestBytes });
  onTestFinished(() => member.stop());
  const memberID = member.cluster.localMemberId;
  const propose = (bytes: number) =>
    member.proposeEntry<'clusterMemberAttrSet'>({ memberID, memberAttributes: undefined }, (id) => {
      const entry = (name: string) => attributesEntry('v3', id, memberID, { name, clientUrls: [] });
      return entry('x'.repeat(1 + bytes - entry('x').length));
    });
  await propose(maxRequestBytes);
  await expect(propose(maxRequestBytes + 1)).rejects.toThrow('request is too large');
});

it('answers serializable reads as a learner, and all reads from its promotion on', () => {
  const { path } = SERVICES.kv.range;
  const member = { isLearner: true };
  const [method] = guardLearner([{ path, kind: 'unary', handle: (bytes) => bytes }], member);
  if (method?.kind !== 'unary') throw new Error('the method is missing');
  const read = (serializable: boolean) => () =>
    method.handle(
      RangeRequest.encode(RangeRequest.create({ serializable })).finish(),
      callContext(path),
    );
  expect(read(true)).not.toThrow();
  expect(read(false)).toThrow('not supported for learner');
  member.isLearner = false;
  expect(read(false)).not.toThrow();
});

it('starts again after damage five times in a day, and again on the next day', () => {
  const clock = new ManualClock();
  const restarts = new Restarts(clock);
  const follow = (): boolean => restarts.follow(new LostEntriesError('a hole'));
  expect(Array.from({ length: 6 }, follow)).toEqual([true, true, true, true, true, false]);
  clock.advance(24 * 3_600_000);
  expect(follow()).toBe(true);
});
