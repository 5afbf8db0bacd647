import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { applyMembershipChange } from '../../../src/member/membership/apply-conf-change.js';
import {
  additionContext,
  promotionContext,
  updateContext,
} from '../../../src/member/membership/change-context.js';
import type { Cluster } from '../../../src/member/membership/cluster.js';
import { isEtcdError } from '../../../src/protocol/proto/errors.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import type { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { changeEntry, clusterOf, member, unstarted } from './support.js';

const { AddNode, AddLearnerNode, RemoveNode, UpdateNode } = ConfChangeType;

describe('applyMembershipChange', () => {
  let cluster: Cluster;
  let backend: MemoryBackend;

  beforeEach(() => {
    const members = [member(1n, { isLearner: true }), member(2n), member(3n), member(4n)];
    ({ cluster, backend } = clusterOf(members));
    cluster.remove(4n);
  });
  afterEach(() => backend.crash());

  /** Returns `ok` or the reason for the refusal, and checks the change that is passed to Raft. */
  const outcome = (entry: ReturnType<typeof changeEntry>, maxLearners = 1): string => {
    const { change, refusal } = applyMembershipChange(cluster, entry, maxLearners);
    const nodeId = 'nodeId' in change ? change.nodeId : undefined;
    expect(nodeId === 0n).toBe(refusal !== undefined);
    return refusal?.reason ?? 'ok';
  };
  const add = (id: bigint, url = `http://${id}`) =>
    changeEntry(AddNode, id, additionContext(unstarted(id, { peerUrls: [url] })));
  const addLearner = (id: bigint) =>
    changeEntry(AddLearnerNode, id, additionContext(unstarted(id, { isLearner: true })));
  const promote = (id: bigint) => changeEntry(AddNode, id, promotionContext(id));
  const update = (id: bigint, ...urls: string[]) =>
    changeEntry(
      UpdateNode,
      id,
      updateContext({ id, isLearner: cluster.member(id)?.isLearner ?? false }, urls),
    );

  // The expected results are those of etcd (etcd: server/etcdserver/api/membership/cluster.go).
  it.each([
    ['adding a removed id', () => add(4n), 'MemberNotFound'],
    ['updating a removed id', () => update(4n, 'http://x'), 'MemberNotFound'],
    ['adding a known id', () => add(1n), 'MemberExist'],
    ['adding a learner whose id is known', () => addLearner(2n), 'MemberExist'],
    ['adding with the URL of another', () => add(5n, 'http://1'), 'PeerURLExist'],
    ['removing an unknown id', () => changeEntry(RemoveNode, 5n), 'MemberNotFound'],
    ['updating an unknown id', () => update(5n, 'http://x'), 'MemberNotFound'],
    ['updating to the URL of another', () => update(2n, 'http://3'), 'PeerURLExist'],
    [
      'updating to one new URL and one of another',
      () => update(2n, 'a', 'http://3'),
      'PeerURLExist',
    ],
    ['promoting a voter', () => promote(3n), 'MemberNotLearner'],
    ['promoting an unknown id', () => promote(6n), 'MemberNotFound'],
    ['adding more learners than allowed', () => addLearner(7n), 'TooManyLearners'],
  ])('refuses %s', (_, entry, refusal) => {
    const before = cluster.members();
    expect(outcome(entry())).toBe(refusal);
    expect(cluster.members()).toEqual(before);
  });

  it('adds a voter, and learners up to the limit', () => {
    expect(outcome(add(5n))).toBe('ok');
    expect(outcome(addLearner(7n), 2)).toBe('ok');
    expect(outcome(addLearner(8n), 2)).toBe('TooManyLearners');
    expect(cluster.member(5n)).toEqual(unstarted(5n));
    expect(cluster.member(7n)).toEqual(unstarted(7n, { isLearner: true }));
    cluster.restore();
    expect(cluster.member(7n)?.isLearner).toBe(true);
  });

  it('promotes a learner and keeps its other attributes', () => {
    expect(outcome(promote(1n))).toBe('ok');
    expect(cluster.member(1n)).toEqual(member(1n));
    expect(outcome(addLearner(7n))).toBe('ok');
  });

  it('changes only the peer URLs on an update, for learners as well as voters', () => {
    expect(outcome(update(1n, 'http://1', 'http://y'))).toBe('ok');
    const expected = member(1n, { isLearner: true, peerUrls: ['http://1', 'http://y'] });
    expect(cluster.member(1n)).toEqual(expected);
  });

  it('turns a learner into a voter if the update lacks the learner flag, as etcd does', () => {
    const context = Buffer.from('{"id":1,"peerURLs":["http://x"]}');
    expect(outcome(changeEntry(UpdateNode, 1n, context))).toBe('ok');
    expect(cluster.member(1n)).toEqual(member(1n, { peerUrls: ['http://x'] }));
    expect(outcome(promote(1n))).toBe('MemberNotLearner');
  });

  it('removes a member permanently', () => {
    expect(outcome(changeEntry(RemoveNode, 3n))).toBe('ok');
    expect(cluster.member(3n)).toBeUndefined();
    expect(outcome(changeEntry(RemoveNode, 3n))).toBe('MemberNotFound');
    cluster.restore();
    expect(cluster.isRemoved(3n)).toBe(true);
  });

  it('refuses with the errors that clients get', () => {
    const { refusal } = applyMembershipChange(cluster, add(1n), 1);
    expect(isEtcdError(refusal, 'MemberExist')).toBe(true);
  });
});

describe('the context of a membership change', () => {
  it('is encoded as in etcd', () => {
    expect(additionContext(unstarted(7n)).toString()).toBe('{"id":7,"peerURLs":["http://7"]}');
    expect(additionContext(unstarted(7n, { isLearner: true })).toString()).toBe(
      '{"id":7,"peerURLs":["http://7"],"isLearner":true}',
    );
    expect(promotionContext(7n).toString()).toBe('{"id":7,"peerURLs":null,"isPromote":true}');
    expect(updateContext(member(7n), ['b', 'a']).toString()).toBe('{"id":7,"peerURLs":["b","a"]}');
    expect(updateContext(member(7n), []).toString()).toBe('{"id":7,"peerURLs":null}');
    const learner = member(7n, { isLearner: true });
    expect(updateContext(learner, ['a']).toString()).toBe(
      '{"id":7,"peerURLs":["a"],"isLearner":true}',
    );
    expect(updateContext(learner, []).toString()).toBe('{"id":7,"peerURLs":null,"isLearner":true}');
  });
});
