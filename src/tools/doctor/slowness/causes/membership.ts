/** Finds a missing quorum behind an incident. */

import { RESTART_MILLIS } from '../digest/severity.js';
import type { Detector, Explanation, Witness } from './scene.js';
import { clockText, durationText, namesText } from './wording.js';

/** Requests pile up until the leader steps down, and while the new member catches up. */
const EDGE_MILLIS = 30_000;

export const secondVoter: Detector = ({ facts, start, end, witnesses }) =>
  (facts.logs ?? []).flatMap(({ waitForMember: wait }): Explanation[] => {
    if (wait?.end === undefined || wait.start > end || wait.end < start) return [];
    if (start < wait.start - EDGE_MILLIS || end > wait.end + EDGE_MILLIS) return [];
    const name = witnesses.find(({ memberId }) => memberId === wait.id)?.name ?? wait.id;
    return [
      {
        id: 'quorum-lost',
        title: `There was no quorum while the second member, ${name}, was added`,
        confidence: 'likely',
        at: witnesses,
        evidence: [
          `there was no leader from ${clockText(wait.start)} to ${clockText(wait.end)}; ${name} had been added as a voter, and had not connected yet`,
        ],
        next: [
          {
            text: 'Two voters need each other. Add a member as a learner, and promote it once it runs',
          },
        ],
      },
    ];
  });

/** Names the members whose metrics show no leader for longer than any election takes. */
export const noLeader: Detector = ({ witnesses }, found) => {
  const millisOf = ({ span, source }: Witness): number => {
    const levels = source === 'history' ? span.levels('hasLeader') : [];
    // One scrape may have hit an election, so only the time between two of them counts.
    const intervals = levels.filter((level, at) => level === 0 && levels[at - 1] === 0).length;
    return (1000 * span.seconds * intervals) / levels.length;
  };
  const members = witnesses.filter((witness) => millisOf(witness) >= RESTART_MILLIS);
  if (members.length === 0 || found.length > 0) return [];
  return [
    {
      id: 'quorum-lost',
      title: `${namesText(members)} reached no quorum`,
      confidence: 'likely',
      at: members,
      evidence: members.map(
        (each) => `${each.name} had no leader for about ${durationText(millisOf(each))}`,
      ),
      next: [
        {
          text: 'Check whether the other members ran at that time, and could be reached at their peer ports',
        },
      ],
    },
  ];
};
