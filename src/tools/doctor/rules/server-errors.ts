/**
 * The doctor's rules for two things in a member's status: errors that no other rule knows, and a
 * backlog of entries that are committed but not yet applied.
 */

import { clusterCommand, commandLine } from '../advice.js';
import { answering, serverName } from '../member-state.js';
import type { Rule } from '../verdict.js';

/** With more committed entries than this waiting, etcd answers writes with "too many requests". */
const MAX_UNAPPLIED = 5000;

/** Reports errors and alarms in a member's status that no other rule knows. */
export const serverErrors: Rule = (facts) => {
  const evidence = answering(facts).flatMap((server) =>
    (server.status?.errors ?? []).map((error) => `${serverName(facts, server)}: ${error}`),
  );
  if (evidence.length === 0) return [];
  const text =
    'The server log of that member says more. This lists the alarms, which make the cluster refuse writes';
  return [
    {
      id: 'server-error',
      title: 'A member reports an error or alarm that the doctor does not know',
      evidence,
      next: [{ text, command: clusterCommand(facts, ['alarm', 'list']), optional: true }],
    },
  ];
};

/** Reports a voter that refuses writes because it applies them too slowly. */
export const laggingApply: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const { committedIndex = 0, appliedIndex = 0 } = server.status ?? {};
    const {
      etcd_server_proposals_committed_total: committed,
      etcd_server_proposals_applied_total: applied,
    } = server.metrics?.last ?? {};
    // The status and the last metrics were read at different times. Take the smaller backlog, so
    // that a short burst is not reported.
    const waiting = Math.min(
      committedIndex - appliedIndex,
      (committed ?? committedIndex) - (applied ?? appliedIndex),
    );
    const isLearner = facts.members.some(
      ({ id, isLearner }) => isLearner && id === server.memberId,
    );
    if (waiting <= MAX_UNAPPLIED || isLearner) return [];
    const text =
      'If it has just started, let it catch up. Otherwise check on its machine what slows its disk';
    return {
      id: 'apply-lags',
      title: `${serverName(facts, server)} is behind in applying writes, and refuses new ones with "too many requests"`,
      evidence: [`${waiting} committed entries are waiting to be applied`],
      next: [{ text, command: commandLine(['iostat', '-x', '1', '5']), optional: true }],
    };
  });
