/**
 * The doctor's rules for a standby, which is a cluster that runs `serve --follow` to keep a copy of
 * its source cluster, and for one that has been promoted to take the source's place.
 */

import { counted } from '../../../base/counted.js';
import { durationText } from '../../../base/period.js';
import { clusterCommand } from '../advice.js';
import type { ServerStatus } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import type { Rule } from '../verdict.js';

/** A standby that is further behind its source than this is reported. */
const MAX_LAG_MILLIS = 5000;

/**
 * Reports that the source still accepts writes after its standby was promoted. Those writes are not
 * copied any more, so clients that still use the source lose them.
 */
export const lateWrites: Rule = (facts) =>
  answering(facts).flatMap(({ status }) => {
    const follow = status?.follow;
    if (follow?.phase !== 'promoted') return [];
    // The promoted cluster counts late writes by watching the source. Its problems that begin with
    // "etcdkit: " are about the source, for example that it cannot be watched. There may then be
    // late writes that were not seen.
    const hasSeenWrites = follow.lateWrites > 0;
    if (!hasSeenWrites && !follow.problems.some((problem) => problem.startsWith('etcdkit: ')))
      return [];
    const text = hasSeenWrites
      ? `Move the clients that still use ${follow.source} to this cluster, and write their changes again`
      : `Stop ${follow.source}, or repair the access of this cluster to it`;
    return [
      {
        id: 'late-writes',
        title: `The former source ${hasSeenWrites ? 'still accepts' : 'may still accept'} writes of the keys that were moved here`,
        evidence: follow.problems,
        next: [
          { text },
          { text: 'This finding clears when the members are restarted without --follow' },
        ],
      },
    ];
  });

/** Whether a member belongs to a standby that does not keep up with its source. */
export function isBehindSource({ follow }: Pick<ServerStatus, 'follow'>): boolean {
  if (follow === undefined || follow.phase === 'promoted') return false;
  const { phase, lagMillis, problems } = follow;
  return phase !== 'following' || lagMillis > MAX_LAG_MILLIS || problems.length > 0;
}

/** Reports a standby that does not keep up with its source. */
export const laggingStandby: Rule = (facts) => {
  const evidence = answering(facts).flatMap((server) => {
    const follow = server.status?.follow;
    if (follow === undefined || !isBehindSource({ follow })) return [];
    const { phase, lagMillis, lagRevisions, problems, source } = follow;
    const lag = `${counted(lagRevisions, 'revision')} and ${durationText(lagMillis)}`;
    return [`${serverName(facts, server)} is ${phase}, ${lag} behind ${source}`, ...problems];
  });
  if (evidence.length === 0) return [];
  const hasCopy = answering(facts).some(({ status }) => status?.follow?.phase === 'following');
  const isSourceAlive = evidence.some((text) => /refuses the user|database is full/.test(text));
  const takeOver = {
    text: 'Only if the source is permanently lost, fail over',
    command: clusterCommand(facts, ['promote', '--source-is-lost']),
  };
  return [
    {
      id: 'copy-lags',
      title: 'This cluster is behind the cluster that it follows',
      evidence: [...new Set(evidence)],
      next: [
        { text: 'Examine the source and the link to it, or wait for a full copy to finish' },
        ...(hasCopy && !isSourceAlive ? [takeOver] : []),
      ],
    },
  ];
};

/**
 * Reports the snapshots that a standby saved of its data before it copied its source anew. They may
 * have writes that the source has lost since, for example by a restore.
 */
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
          command: clusterCommand(facts, ['diff', '--from=FILE']),
        },
        { text: 'Write the missing keys again, and delete the file' },
      ],
    },
  ];
};
