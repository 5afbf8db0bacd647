import { formatGoMillis, humanizeBytes } from '../../../base/go-format.js';
import type { StepResult } from '../../../tools/cluster/maintain/carry-out.js';
import type { ClusterState, MemberState } from '../../../tools/cluster/maintain/members.js';
import { leftOut, type Step } from '../../../tools/cluster/maintain/plan.js';
import { columns } from '../../output/columns.js';

/*
 * The text and the JSON with which the `maintain` commands show a plan and its results.
 */

/** Says what a step will do. */
export function stepText(step: Step): string {
  switch (step.action) {
    case 'compact':
      return `compact the history up to revision ${step.revision}${estimate(step.frees, ' within each database')}`;
    case 'defragment':
      return `defragment ${step.member}${estimate(step.frees)}`;
    case 'move-leader':
      return `move the leadership from ${step.from} to ${step.to}`;
    case 'disarm':
      return `disarm NOSPACE (${step.members.join(', ')})`;
  }
}

function estimate(frees: number, where = ''): string {
  return `, which frees about ${humanizeBytes(frees)}${where}`;
}

/** Says what a step has done. */
export function resultText({ step, tookMillis, bytes }: StepResult): string {
  const took = `took ${formatGoMillis(Math.round(tookMillis))}`;
  switch (step.action) {
    case 'compact':
      return `compacted the history up to revision ${step.revision}, ${took}`;
    case 'defragment': {
      const sizes = [bytes?.before ?? 0, bytes?.after ?? 0].map(humanizeBytes);
      return `defragmented ${step.member}: ${sizes.join(' -> ')}, ${took}`;
    }
    case 'move-leader':
      return `moved the leadership from ${step.from} to ${step.to}, ${took}`;
    case 'disarm':
      return `disarmed NOSPACE (${step.members.join(', ')})`;
  }
}

/** Lists the members with the sizes of their databases. */
export function membersText({ leader, members, full }: ClusterState): string {
  const rows = members.map((member) => {
    const { name, bytes, usedBytes } = member;
    const free = Math.max(0, bytes - usedBytes);
    return [
      name,
      roleOf(member, leader),
      humanizeBytes(bytes),
      `${humanizeBytes(free)} (${percent(free, bytes)})`,
      full.includes(name) ? 'NOSPACE' : '',
    ];
  });
  return columns([['MEMBER', 'ROLE', 'SIZE', 'FREE', full.length > 0 ? 'ALARM' : ''], ...rows]);
}

/** Names the members that the steps do not defragment, each with the reason. */
export function leftOutText(state: ClusterState, steps: readonly Step[]): string {
  return leftOut(state, steps)
    .map(({ member, reason }) => `Left out: ${member}: ${reason}.\n`)
    .join('');
}

function roleOf({ id, isLearner }: Pick<MemberState, 'id' | 'isLearner'>, leader: bigint): string {
  if (id === leader) return 'leader';
  return isLearner ? 'learner' : 'follower';
}

function percent(part: number, whole: number): string {
  return `${whole === 0 ? 0 : Math.round((100 * part) / whole)}%`;
}

/** Returns the total number of bytes by which the databases shrank. */
export function freedBytes(results: readonly StepResult[]): number {
  return results.reduce((sum, { bytes }) => sum + (bytes ? bytes.before - bytes.after : 0), 0);
}

/** The plan as it is printed by `-w json`. */
export function planJson(state: ClusterState, steps: readonly Step[]): object {
  const { leader, members } = state;
  return {
    members: members.map(({ id, name, isLearner, bytes, usedBytes }) => ({
      name,
      id: id.toString(16),
      role: roleOf({ id, isLearner }, leader),
      bytes,
      used_bytes: usedBytes,
    })),
    steps: steps.map(stepJson),
    left_out: leftOut(state, steps),
  };
}

export function stepJson(step: Step): object {
  if (!('frees' in step)) return step;
  const { frees, ...rest } = step;
  return { ...rest, frees_bytes: frees };
}

export function resultJson({ step, tookMillis, bytes }: StepResult): object {
  const sizes = bytes && { bytes_before: bytes.before, bytes_after: bytes.after };
  const { frees: _estimate, ...done } = { frees: undefined, ...step };
  return { ...done, ...sizes, took_ms: Math.round(tookMillis) };
}
