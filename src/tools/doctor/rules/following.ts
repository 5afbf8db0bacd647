import { answering, serverName } from '../advice.js';
import type { Rule } from '../verdict.js';

/** A copy that is further behind than this is reported, in ms. */
const MAX_LAG_MILLIS = 5000;

/** Reports writes that the source of a promoted cluster has accepted. */
export const lateWrites: Rule = (facts) =>
  answering(facts).flatMap(({ status }) => {
    const follow = status?.follow;
    if (follow === undefined || follow.lateWrites === 0) return [];
    const text = `Move the clients that still use ${follow.source} to this cluster, and write their changes again`;
    return [
      {
        id: 'late-writes',
        title: 'The former source still accepts writes of the keys that were moved here',
        evidence: follow.problems,
        next: [
          { text },
          { text: 'The report ends when the members are restarted without --follow' },
        ],
      },
    ];
  });

/** Reports a cluster that does not keep up with its source. */
export const laggingCopy: Rule = (facts) => {
  const evidence = answering(facts).flatMap((server) => {
    const follow = server.status?.follow;
    if (follow === undefined || follow.phase === 'promoted') return [];
    const { phase, lagMillis, lagRevisions, problems, source } = follow;
    if (phase === 'following' && lagMillis <= MAX_LAG_MILLIS && problems.length === 0) return [];
    const lag = `${lagRevisions} revisions and ${Math.round(lagMillis / 1000)} seconds`;
    return [`${serverName(facts, server)} is ${phase}, ${lag} behind ${source}`, ...problems];
  });
  if (evidence.length === 0) return [];
  const hasCopy = answering(facts).some(({ status }) => status?.follow?.phase === 'following');
  const takeOver = {
    text: 'Only if the source is gone for good, take over',
    command: 'etcdkit promote --source-is-lost',
  };
  return [
    {
      id: 'copy-lags',
      title: 'This cluster is behind the cluster that it follows',
      evidence: [...new Set(evidence)],
      next: [
        { text: 'Examine the source and the link to it, or wait for a full copy to end' },
        ...(hasCopy ? [takeOver] : []),
      ],
    },
  ];
};
