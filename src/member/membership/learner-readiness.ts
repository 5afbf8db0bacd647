import { type EtcdError, etcdError } from '../../protocol/proto/errors.js';
import type { RaftStatus } from '../../raft/status.js';

/** Fraction of the leader's log that a learner must have before it can become a voter. */
const READY_SHARE = 0.9;

/**
 * Returns why this member can't promote a learner yet: NotLeader, MemberNotFound or
 * LearnerNotReady; undefined if it can. Whether the target really is a learner is checked when the
 * change is applied.
 */
export function refusalOfReadiness(
  { id: leader, progress }: Pick<RaftStatus, 'id' | 'progress'>,
  id: bigint,
): EtcdError | undefined {
  const own = progress.get(leader);
  if (own === undefined) return etcdError('NotLeader');
  const learner = progress.get(id);
  if (learner === undefined) return etcdError('MemberNotFound');
  return learner.match / own.match < READY_SHARE ? etcdError('LearnerNotReady') : undefined;
}
