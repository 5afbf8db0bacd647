/** The rules for alarms and clocks in server logs. A member that answers is asked instead. */

import { isOfSeries } from '../../../../base/release.js';
import { commandAt } from '../../advice.js';
import type { AlarmKind, Facts } from '../../facts.js';
import type { LogEvent } from '../../log-facts.js';
import { eventText, isCurrent, isLasting } from '../../log-state.js';
import { answering } from '../../member-state.js';
import type { Rule, Verdict } from '../../verdict.js';
import { type Author, authorsIn, peerName } from './authors.js';

/** Two probers log a drift every 30 seconds. One stall can cause a few of these lines. */
const MIN_DRIFT_LINES = 6;

export const loggedAlarms: Rule = (facts) =>
  answering(facts).length > 0
    ? []
    : [...corruption(facts), ...fullDatabase(facts), ...clockDrift(facts)];

/** An old alarm may have been disarmed without a line, so it is only a note. */
function currentAlarms(facts: Facts, kind: AlarmKind): { author: Author; event: LogEvent }[] {
  return authorsIn(facts).flatMap((author) => {
    const event = author.log.alarms[kind];
    const logsDisarming =
      isOfSeries(author.log.version, '3.4', '3.5') &&
      (event?.lastTime ?? 0) >= (author.log.run.startTime ?? 0);
    return event && (logsDisarming || isCurrent(author.log, event)) ? { author, event } : [];
  });
}

function liveDoctor(facts: Facts): string {
  return commandAt(facts, ['doctor'], ['ALL_MEMBERS']);
}

function corruption(facts: Facts): readonly Verdict[] {
  const alarms = currentAlarms(facts, 'CORRUPT');
  const found = alarms.find(({ event }) => event.text.includes('hashes must match')) ?? alarms[0];
  if (found === undefined) return [];
  const { author, event } = found;
  const isComparison = event.text.includes('hashes must match');
  const who = isComparison
    ? `${author.name} and ${peerName(event.peerId, author, facts)}`
    : 'the members';
  return [
    {
      id: 'keys-differ',
      title: `The keys of ${who} differ, which raises the CORRUPT alarm`,
      evidence: [eventText(event, author.name)],
      next: [
        {
          text: 'Run the doctor against all members, to see which one is wrong',
          command: liveDoctor(facts),
        },
      ],
    },
  ];
}

function fullDatabase(facts: Facts): readonly Verdict[] {
  // A data directory shows the alarm itself.
  if (facts.directories.some(({ self }) => self !== undefined)) return [];
  return currentAlarms(facts, 'NOSPACE')
    .slice(0, 1)
    .map(({ author, event }) => ({
      id: 'quota-full',
      title:
        'The database has reached its quota, and the cluster refuses writes until the NOSPACE alarm is disarmed',
      evidence: [
        eventText(event, author.name),
        'no later line shows that it was disarmed; a larger quota alone does not do that',
      ],
      next: [
        {
          text: 'Run the doctor against the cluster, to see whether the alarm is still active, and what takes up the space',
          command: liveDoctor(facts),
        },
      ],
    }));
}

function clockDrift(facts: Facts): readonly Verdict[] {
  const evidence = authorsIn(facts).flatMap((author) =>
    author.log.events
      .filter(
        (event) =>
          event.kind === 'clock-drift' &&
          isLasting(event) &&
          isCurrent(author.log, event) &&
          event.count >= MIN_DRIFT_LINES,
      )
      .map(
        (event) =>
          `about ${peerName(event.peerId, author, facts)}, ${eventText(event, author.name)}`,
      ),
  );
  if (evidence.length === 0) return [];
  return [
    {
      id: 'clock-differs',
      title: 'The members keep reporting that their clocks differ',
      evidence: [...evidence, 'a slow peer connection causes the same line'],
      next: [
        { text: 'Check on each machine whether its clock is synchronized', command: 'timedatectl' },
      ],
    },
  ];
}
