import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { decodeConfState, encodeConfState } from '../../../src/member/apply/conf-state-json.js';
import { startingConfiguration } from '../../../src/member/bootstrap/starting-configuration.js';
import { additionContext } from '../../../src/member/membership/change-context.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import { EMPTY_CONF_STATE } from '../../../src/raft/types.js';
import { newDisks, openInMemory } from '../../support/in-memory-member.js';
import { lonelyTransport } from '../../support/lonely-peers.js';
import { clusterOf, member } from '../membership/support.js';

const BIG = 2n ** 64n - 1n;

describe('the configuration after a restart', () => {
  const { cluster } = clusterOf([member(1n), member(2n), member(BIG, { isLearner: true })]);
  const byRows = { ...EMPTY_CONF_STATE, voters: [1n, 2n], learners: [BIG] };

  it('is derived from the members if no configuration is stored', () => {
    expect(startingConfiguration(cluster, undefined, silentLogger)).toEqual(byRows);
    expect(startingConfiguration(cluster, 'nonsense', silentLogger)).toEqual(byRows);
  });

  it("is the stored configuration, even if a learner's row has lost its learner flag", () => {
    const applied = { ...EMPTY_CONF_STATE, voters: [1n], learners: [2n, BIG] };
    const stored = encodeConfState(applied);
    expect(startingConfiguration(cluster, stored, silentLogger)).toEqual(applied);
  });

  it('is derived from the members if the stored configuration lists different members', () => {
    const stored = encodeConfState({ ...EMPTY_CONF_STATE, voters: [1n, 2n, 3n] });
    expect(startingConfiguration(cluster, stored, silentLogger)).toEqual(byRows);
  });

  it('gives no vote to a learner whose row has lost its learner flag', async () => {
    const disks = newDisks();
    const transport = { createTransport: () => ({ ...lonelyTransport(), send: () => {} }) };
    const first = await openInMemory(disks, {}, transport);
    first.member.start();
    await first.member.whenLeader();
    const learner = member(7n, { isLearner: true });
    await first.member.changeMembership({
      type: ConfChangeType.AddLearnerNode,
      nodeId: learner.id,
      context: additionContext(learner),
    });
    // Drop the learner flag, as etcd does when it changes a learner's peer URLs.
    first.member.cluster.put(member(7n));
    await first.member.stop();
    const second = await openInMemory(disks, {}, transport);
    second.member.start();
    // If the learner counted as a voter, there would be no quorum and no leader.
    await second.member.whenLeader();
    expect(second.member.isLeader).toBe(true);
    await second.member.linearizableRead();
    await second.member.stop();
  });

  it('encodes 64-bit ids exactly, and decodes the formats of all releases', () => {
    const state = { ...EMPTY_CONF_STATE, voters: [1n, BIG], votersOutgoing: [2n], autoLeave: true };
    expect(decodeConfState(encodeConfState(state))).toEqual(state);
    expect(decodeConfState('{"voters":[10276657743932975437],"auto_leave":false}')).toEqual({
      ...EMPTY_CONF_STATE,
      voters: [10276657743932975437n],
    });
    expect(decodeConfState('null')).toBeUndefined();
  });
});
