import { answering, serverName } from '../advice.js';
import type { Rule } from '../verdict.js';

/** A copy that is further behind than this is reported, in ms. */
const MAX_LAG_MILLIS = 5000;

/** Reports writes that the source of a promoted cluster has accepted. */
export const lateWrites: Rule = (facts) =>
  answering(facts).flatMap(({ status }) => {
    const follow = status?.follow;
    if (follow?.phase !== 'promoted') return [];
    // A source that refuses to be watched may accept writes that nobody counts.
    const isSeen = follow.lateWrites > 0;
    if (!isSeen && !follow.problems.some((problem) => problem.startsWith('etcdkit: '))) return [];
    const text = isSeen
      ? `Move the clients that still use ${follow.source} to this cluster, and write their changes again`
      : `Stop ${follow.source}, or repair the access of this cluster to it`;
    return [
      {
        id: 'late-writes',
        title: `The former source ${isSeen ? 'still accepts' : 'may still accept'} writes of the keys that were moved here`,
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
  const isThere = evidence.some((text) => /refuses the user|database is full/.test(text));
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
        ...(hasCopy && !isThere ? [takeOver] : []),
      ],
    },
  ];
};

/** Reports the snapshots of copies that were replaced. */
export const savedCopies: Rule = (facts) => {
  const evidence = answering(facts).flatMap((server) =>
    (server.status?.follow?.savedCopies ?? []).map(
      (path) => `${serverName(facts, server)} has ${path}`,
    ),
  );
  if (evidence.length === 0) return [];
  return [
    {
      id: 'saved-copy',
      title: 'This cluster has copied its source again, and may lack writes of its earlier copy',
      evidence,
      next: [
        {
          text: 'Compare each file with the cluster, on its machine',
          command: 'etcdkit diff FILE ENDPOINT',
        },
        { text: 'Write again what is missing, and delete the file' },
      ],
    },
  ];
};
