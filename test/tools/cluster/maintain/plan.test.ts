import { describe, expect, it } from 'vitest';
import type { ClusterState, MemberState } from '../../../../src/tools/cluster/maintain/members.js';
import {
  defragmentationSteps,
  leftOut,
  recoverySteps,
} from '../../../../src/tools/cluster/maintain/plan.js';

const MB = 1_000_000;

function cluster(
  members: readonly Partial<MemberState>[],
  full: readonly string[] = [],
): ClusterState {
  const states = members.map((member, at) => ({
    id: BigInt(at + 1),
    name: `m${at + 1}`,
    isLearner: false,
    leader: 1n,
    revision: 100,
    appliedIndex: 200,
    bytes: 100 * MB,
    usedBytes: 20 * MB,
    quotaBytes: 0,
    ...member,
  }));
  return { leader: 1n, members: states, full };
}

const defragment = (member: string, frees: number) => ({ action: 'defragment', member, frees });

describe('the defragmentation of a cluster', () => {
  it('starts with the most fragmented follower, and moves the leadership before it defragments the leader', () => {
    const state = cluster([{ usedBytes: MB }, {}, { usedBytes: 10 * MB }]);
    expect(defragmentationSteps(state, 0.5)).toEqual([
      defragment('m3', 90 * MB),
      defragment('m2', 80 * MB),
      { action: 'move-leader', from: 'm1', to: 'm3' },
      defragment('m1', 99 * MB),
    ]);
  });

  it('leaves out learners and members with little free space', () => {
    const state = cluster([{}, { usedBytes: 60 * MB }, { isLearner: true }]);
    expect(defragmentationSteps(state, 0.45)).toEqual([
      { action: 'move-leader', from: 'm1', to: 'm2' },
      defragment('m1', 80 * MB),
    ]);
    expect(defragmentationSteps(state, 0.9)).toEqual([]);
  });

  it('names the members that it leaves out, with the reason', () => {
    const state = cluster([{}, { usedBytes: 60 * MB }, { isLearner: true }]);
    expect(leftOut(state, defragmentationSteps(state, 0.45))).toEqual([
      { member: 'm2', reason: 'too little of its database is free' },
      { member: 'm3', reason: expect.stringContaining('it is a learner') },
    ]);
  });

  it('does not move the leadership in a single-member cluster', () => {
    expect(defragmentationSteps(cluster([{}]), 0)).toEqual([defragment('m1', 80 * MB)]);
  });
});

describe('the recovery of space', () => {
  const usage = { compactRevision: 40, usedBytes: 60 * MB, compactedBytes: 15 * MB };

  it('compacts, defragments and then disarms the alarm', () => {
    const state = cluster([{ usedBytes: 80 * MB }], ['m1']);
    expect(recoverySteps(state, usage)).toEqual({
      needsDeletion: false,
      steps: [
        { action: 'compact', revision: 100, frees: 60 * MB },
        defragment('m1', 80 * MB),
        { action: 'disarm', members: ['m1'] },
      ],
    });
  });

  it('does not disarm the alarm if the current values alone fill the database', () => {
    const state = cluster([{ usedBytes: 80 * MB, quotaBytes: 20 * MB }], ['m1']);
    const { steps, needsDeletion } = recoverySteps(state, usage);
    expect(needsDeletion).toBe(true);
    expect(steps.map(({ action }) => action)).toEqual(['compact', 'defragment']);
  });

  it('has nothing to do in a small compacted database', () => {
    const compacted = { compactRevision: 100, usedBytes: 15 * MB, compactedBytes: 15 * MB };
    const state = cluster([{ bytes: 15 * MB, usedBytes: 15 * MB }]);
    expect(recoverySteps(state, compacted)).toEqual({ steps: [], needsDeletion: false });
  });
});
