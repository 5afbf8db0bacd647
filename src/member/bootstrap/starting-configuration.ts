import type { Logger } from '../../base/logger.js';
import { type ConfState, EMPTY_CONF_STATE } from '../../raft/types.js';
import { decodeConfState } from '../apply/conf-state-json.js';
import type { Cluster } from '../membership/cluster.js';

/**
 * Returns the configuration with which Raft continues after a restart. Normally that is the last
 * applied configuration, which the backend stores beside the members. Releases before 3.5 don't
 * store it, so for their databases the configuration is derived from the member rows.
 *
 * The member rows alone are not reliable. When etcd changes the peer URLs of a learner, it stores
 * the learner without its learner flag. etcd 3.7 derives the configuration from these rows, so
 * after its next restart it treats the learner as a voter, while the other members do not.
 * @param stored the value of `meta/confState`, if there is one
 */
export function startingConfiguration(
  cluster: Pick<Cluster, 'members'>,
  stored: string | undefined,
  logger: Logger,
): ConfState {
  const members = cluster.members();
  const byRows = {
    ...EMPTY_CONF_STATE,
    voters: members.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    learners: members.filter(({ isLearner }) => isLearner).map(({ id }) => id),
  };
  const applied = stored === undefined ? undefined : decodeConfState(stored);
  if (applied === undefined) return byRows;
  if (sameIds(idsOf(applied), idsOf(byRows))) return applied;
  // The configuration and the rows list different members, for example because the rows were
  // derived from the log during an import.
  logger.warn('the stored Raft configuration differs from the member list; using the member list', {
    configuration: stored ?? '',
  });
  return byRows;
}

function idsOf({ voters, learners }: ConfState): readonly bigint[] {
  return [...voters, ...learners];
}

function sameIds(left: readonly bigint[], right: readonly bigint[]): boolean {
  const ids = new Set(left);
  return left.length === right.length && right.every((id) => ids.has(id));
}
