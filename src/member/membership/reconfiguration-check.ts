import { type EtcdError, etcdError } from '../../protocol/proto/errors.js';
import type { Member } from './member.js';

/** How long a member must have been connected to count as healthy, in ms. */
const HEALTH_INTERVAL_MILLIS = 5000;

/** The information that a member needs to check a membership change. */
export interface MembershipView {
  readonly members: readonly Member[];
  readonly localMemberId: bigint;
  /** Returns the monotonic time in ms at which a member connected; undefined if not connected. */
  activeSince(id: bigint): number | undefined;
  /** The current monotonic time, in ms. */
  readonly now: number;
}

/*
 * The checks of `--strict-reconfig-check`: no change may leave the cluster without a working
 * quorum. A member counts as started once it has published its name (etcd:
 * server/etcdserver/api/membership/cluster.go).
 */

/**
 * Returns why a member can't be added now (MemberNotEnoughStarted or Unhealthy), or undefined if it
 * can.
 */
export function refusalToAddMember(
  view: MembershipView,
  isLearner: boolean,
): EtcdError | undefined {
  const voters = votersOf(view.members);
  if (!isLearner && !isReadyForVoter(voters)) return etcdError('MemberNotEnoughStarted');
  if (voters.length === 1) return undefined;
  // Assumes that the new member never starts.
  return connectedCount(view, voters) < quorum(voters.length + 1)
    ? etcdError('Unhealthy')
    : undefined;
}

/**
 * Returns why a member can't be removed now (MemberNotEnoughStarted or Unhealthy), or undefined if
 * it can.
 */
export function refusalToRemoveMember(view: MembershipView, id: bigint): EtcdError | undefined {
  const target = view.members.find((member) => member.id === id);
  if (target?.isLearner === true) return undefined;
  const voters = votersOf(view.members);
  const others = voters.filter((member) => member.id !== id);
  if (startedCount(others) < quorum(others.length)) return etcdError('MemberNotEnoughStarted');
  // Removing a disconnected member does not weaken the working quorum.
  if (id !== view.localMemberId && view.activeSince(id) === undefined) return undefined;
  const remaining = connectedCount(view, voters) - 1;
  return remaining < quorum(voters.length - 1) ? etcdError('Unhealthy') : undefined;
}

/** Returns MemberNotEnoughStarted if a learner can't be promoted now; undefined if it can. */
export function refusalToPromoteMember(members: readonly Member[]): EtcdError | undefined {
  const voters = votersOf(members);
  // Counts the learner as started, since it has caught up with the log.
  return startedCount(voters) + 1 < quorum(voters.length + 1)
    ? etcdError('MemberNotEnoughStarted')
    : undefined;
}

/**
 * Whether a voter may be added. A single-member cluster may always grow, although it then has no
 * quorum until the second member starts.
 */
function isReadyForVoter(voters: readonly Member[]): boolean {
  const started = startedCount(voters);
  return (started === 1 && voters.length === 1) || started >= quorum(voters.length + 1);
}

function votersOf(members: readonly Member[]): Member[] {
  return members.filter(({ isLearner }) => !isLearner);
}

function startedCount(members: readonly Member[]): number {
  return members.filter(({ name }) => name !== '').length;
}

function connectedCount(view: MembershipView, members: readonly Member[]): number {
  const { localMemberId, now } = view;
  return members.filter(({ id }) => {
    if (id === localMemberId) return true;
    const since = view.activeSince(id);
    return since !== undefined && since < now - HEALTH_INTERVAL_MILLIS;
  }).length;
}

export function quorum(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
