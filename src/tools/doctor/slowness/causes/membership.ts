/** Finds a missing quorum behind an incident. */

import { durationText } from '../../../../base/period.js';
import { sum } from '../../series/numbers.js';
import { spanOf } from '../../series/runs.js';
import { RESTART_MILLIS } from '../digest/severity.js';
import { type Detector, type Explanation, MINOR_SHARE, shareOf } from './scene.js';
import { clockText, namesText } from './wording.js';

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
            text: 'With two voters, quorum needs both. Add a member as a learner, and promote it once it is running',
          },
        ],
      },
    ];
  });

/** Names the members whose metrics show no leader for longer than any election takes. */
export const noLeader: Detector = (scene) => {
  const outages = scene.witnesses.flatMap((witness) => {
    // One scrape may have hit an election, so only the time between two of them counts.
    const spans = witness.intervals.filter((span) =>
      span.holdsAtEnds('hasLeader', (value) => value === 0),
    );
    // The causes of an ongoing incident are verdicts, and this one says that the cluster is down.
    if (scene.isOngoing && witness.history?.readings.hasLeader?.at(-1) !== 0) return [];
    const millis = 1000 * sum(spans.map(({ seconds }) => seconds));
    return millis < RESTART_MILLIS ? [] : { witness, millis, ...spanOf(spans) };
  });
  if (outages.length === 0) return [];
  const members = outages.map(({ witness }) => witness);
  const recovery =
    scene.facts.servers.length > 0
      ? ''
      : '. While it lasts, the doctor prints the steps to recover if you add --endpoints';
  return [
    {
      id: 'quorum-lost',
      title: `${namesText(members)} had no quorum`,
      confidence: 'likely',
      at: members,
      isMinor: outages.every(({ millis }) => shareOf(scene, millis) < MINOR_SHARE),
      evidence: outages.map(
        ({ witness, millis, start, end }) =>
          `${witness.name} had no leader for ${durationText(millis)}, between ${clockText(start)} and ${clockText(end)}`,
      ),
      next: [
        {
          text: `Check whether the other members were running, and could be reached at their peer ports${recovery}`,
        },
      ],
    },
  ];
};
