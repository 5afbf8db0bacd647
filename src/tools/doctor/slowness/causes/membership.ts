/** Finds the addition of a second voter behind an incident. */

import type { Detector, Explanation } from './scene.js';
import { clockText } from './wording.js';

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
        share: 0.8,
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
