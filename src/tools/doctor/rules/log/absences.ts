/**
 * The rule for quorum loss and missing members, as server logs report them. When the doctor has
 * reached the cluster, `../quorum.ts` judges by what it has observed instead.
 */

import { counted } from '../../../../base/counted.js';
import { listText } from '../../../../base/list-text.js';
import type { Facts } from '../../facts.js';
import type { LogEvent } from '../../log-facts.js';
import {
  eventText,
  failureOf,
  isExcerpt,
  lackOfLeader,
  outgoingErrors,
  peersOf,
  startTexts,
  timeText,
} from '../../log-state.js';
import { isExplained } from '../../subjects.js';
import type { SymptomRule, Verdict } from '../../verdict.js';
import {
  type Author,
  authorsIn,
  currentAuthors,
  examineStep,
  hasOnlyLogs,
  moreLogsStep,
  peerName,
} from './authors.js';

/** A member that the author of a log does not reach. */
interface Absence {
  readonly name: string;
  readonly place: string;
  readonly event: LogEvent;
  readonly isLearner: boolean;
  readonly isAwaited: boolean;
  /** Its own log, if the doctor has that. */
  readonly log: Author['log'] | undefined;
}

export const loggedAbsences: SymptomRule = (facts, causes) => {
  if (!hasOnlyLogs(facts)) return [];
  const authors = currentAuthors(facts).filter(
    (each) => !isExplained(each, causes) && !failureOf(each.log),
  );
  return [
    ...authors.flatMap((author) => withoutLeader(author, absencesOf(author, facts), facts) ?? []),
    ...authors.flatMap((author) =>
      absencesOf(author, facts).map((each) => memberDown(author, each)),
    ),
  ];
};

function absencesOf(author: Author, facts: Facts): readonly Absence[] {
  const latest = new Map(outgoingErrors(author.log).map((event) => [event.peerId, event]));
  return [...latest]
    .flatMap(([id, event]) => {
      if (id === undefined) return [];
      const log = authorsIn(facts).find((each) => each.log.memberId === id)?.log;
      const isBack = log?.run.hasServed && (log.run.startTime ?? 0) > (event.lastTime ?? 0);
      const {
        peerUrls = [],
        isLearner = false,
        isAwaited = false,
      } = peersOf(author.log).find((peer) => peer.id === id) ?? {};
      const name = peerName(id, author, facts);
      const place = peerUrls.length === 0 ? name : `${name} at ${peerUrls.join()}`;
      return isBack ? [] : { name, place, event, isLearner, isAwaited, log };
    })
    .sort((a, b) => a.name.localeCompare(b.name));
}

function withoutLeader(
  author: Author,
  absences: readonly Absence[],
  facts: Facts,
): Verdict | undefined {
  const { name, log } = author;
  const sign = lackOfLeader(log);
  if (sign === undefined) return undefined;
  const absent = absences.filter(({ isLearner }) => !isLearner);
  const names = listText(absent.map((each) => each.name));
  const places = listText(absent.map(({ place }) => place));
  const common = {
    members: [name, ...absent.map((each) => each.name)],
    evidence: [
      eventText(sign),
      ...absent.flatMap((each) => [eventText(each.event), ...endTexts(each)]),
      ...startTexts(log),
    ],
  };
  const examine = examineStep(author, facts);
  const voters = 1 + peersOf(log).filter(({ isLearner }) => !isLearner).length;
  const lacksQuorum = absent.length > 0 && (isExcerpt(log) || 2 * absent.length >= voters);
  if (!lacksQuorum) {
    return {
      ...common,
      id: 'no-leader',
      title: `${name} has no leader, and its log does not show why`,
      next: [
        {
          text: 'Check that the other members are running, and that all can reach each other at their peer URLs',
        },
        moreLogsStep('the other members'),
      ],
    };
  }
  if (absent.every(({ isAwaited }) => isAwaited)) {
    return {
      ...common,
      id: 'member-never-started',
      title: `${name} has no quorum without the member ${places}, which was added but has never connected`,
      next: [
        {
          text: 'If that URL is right, start the new member there with the settings that `member add` printed',
        },
        {
          ...examine,
          text: `If it is wrong, \`member remove\` fails too. ${examine.text}`,
          optional: true,
        },
      ],
    };
  }
  if (
    absent.some(
      (each) =>
        each.log &&
        !lackOfLeader(each.log) &&
        outgoingErrors(each.log).some(({ peerId }) => peerId === log.memberId),
    )
  ) {
    return {
      ...common,
      id: 'peer-unreachable',
      title: `${name} is cut off: it and ${names} cannot reach each other`,
      next: [
        {
          text: `Check the network and the firewalls between ${name} and ${places}, in both directions`,
        },
      ],
    };
  }
  return {
    ...common,
    id: 'quorum-lost',
    title: `${name} has no leader and no quorum: it cannot reach ${names}${isExcerpt(log) ? '' : `, of ${counted(voters, 'voter')}`}`,
    next: [
      {
        text: `Start ${places}. If a member is already running there, check DNS and the firewalls on the way from ${name}`,
      },
      ...(absent.every((each) => each.log) ? [] : [moreLogsStep(names)]),
      {
        ...examine,
        text: `If they are gone for good, delete nothing. ${examine.text}`,
        optional: true,
      },
    ],
  };
}

function memberDown(author: Author, absence: Absence): Verdict {
  const { name, place, event, isLearner, isAwaited, log } = absence;
  const who = `${isLearner ? 'The learner' : 'The member'} ${place}`;
  return {
    id: 'member-down',
    members: [name],
    title: isAwaited
      ? `${who} was added, but has never connected`
      : `${who} does not answer ${author.name}`,
    evidence: [eventText(event, author.name), ...endTexts(absence)],
    next: [
      {
        text: `Start ${name}. If it is already running, check DNS and the firewalls on the way from ${author.name}`,
      },
      ...(log ? [] : [moreLogsStep(name)]),
    ],
  };
}

function endTexts({ name, log }: Absence): readonly string[] {
  if (log?.run.lastTime === undefined) return [];
  const how = {
    signal: 'when a signal stopped it',
    error: 'with an error',
    open: 'without a shutdown',
  };
  return [
    `the log of ${name} ends at ${timeText(log.run.lastTime)}, ${how[log.run.end ?? 'open']}`,
  ];
}
