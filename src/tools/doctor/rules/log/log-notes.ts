/** What server logs show that is worth knowing, but is not known to be a problem now. */

import { counted } from '../../../../base/counted.js';
import { listText } from '../../../../base/list-text.js';
import type { Facts } from '../../facts.js';
import { isProcessError } from '../../log-messages.js';
import {
  eventText,
  failureOf,
  isCurrent,
  isExcerpt,
  isSilence,
  lackOfLeader,
  outgoingErrors,
  precedingTexts,
  timeText,
  unexplainedText,
} from '../../log-state.js';
import { type Author, authorsIn, hasOnlyLogs, isRetired } from './authors.js';
import { doubtsAbout } from './incomplete.js';
import { stopsInLoop } from './restart-loop.js';

/** More senders than this are hardly a few clients with wrong settings. */
const MANY_SENDERS = 10;

export function logNotes(facts: Facts): readonly string[] {
  const authors = authorsIn(facts);
  const retired = authors.filter(({ log }) => isRetired(log, facts));
  const notes = authors
    .filter((author) => !retired.includes(author))
    .flatMap((author) => [
      ...(author.log.unexplained ?? [])
        .filter(({ text }) => text !== failureOf(author.log)?.text)
        .map((error) => unexplainedText(error, author.name)),
      ...stateNotes(author, facts),
      ...earlierFailureNotes(author),
      ...rejectionNotes(author),
    ]);
  const names = listText(retired.map(({ name }) => name));
  return [
    ...new Set(notes),
    ...(retired.length > 0
      ? [`the cluster has removed ${names}, and new members have joined`]
      : []),
  ];
}

function stateNotes(author: Author, facts: Facts): readonly string[] {
  const { log, condition } = author;
  if (condition === 'serving') return overruledNotes(author, facts);
  const hasVerdict =
    failureOf(log) ||
    lackOfLeader(log) ||
    outgoingErrors(log).length > 0 ||
    stopsInLoop(log.runs, facts.atMillis).length > 0;
  if (!hasOnlyLogs(facts) || hasVerdict) return [];
  return [...stopNotes(author), ...warningNotes(author), ...doubtsAbout(author, facts)];
}

function overruledNotes({ name, log }: Author, { atMillis }: Facts): readonly string[] {
  const event = failureOf(log) ?? outgoingErrors(log).find((each) => !isSilence(each));
  const stops = stopsInLoop(log.runs, atMillis).length;
  return [
    ...(event ? [`${name} serves, although ${eventText(event)}`] : []),
    ...(stops > 0
      ? [`${name} is serving, but was stopped ${stops} times in a row, which may be a restart loop`]
      : []),
  ];
}

function stopNotes({ name, log }: Author): readonly string[] {
  const { end, lastTime } = log.run;
  if (end !== 'signal') return [];
  const when = lastTime === undefined ? '' : ` at ${timeText(lastTime)}`;
  return [
    `${name} was stopped by a signal${when}, without an error of its own. If nobody meant to stop it, look for a failing liveness probe, and for a kubelet and a container runtime with different cgroup drivers`,
  ];
}

function earlierFailureNotes({ name, log }: Author): readonly string[] {
  const event = log.earlierFailure;
  if (!event || !isProcessError(event.kind) || event.kind === failureOf(log)?.kind) return [];
  const how = event.kind === 'out-of-memory' ? 'for lack of memory' : 'with an error';
  const quotation = [
    eventText({ ...event, count: 1 }),
    ...(event.kind === 'fatal' ? precedingTexts(event) : []),
  ];
  return [
    `${counted(event.count, 'earlier run')} of ${name} ended ${how}; ${quotation.join('; ')}`,
  ];
}

function rejectionNotes({ name, log }: Author): readonly string[] {
  return (log.rejections ?? [])
    .filter(({ senders }) => senders > MANY_SENDERS)
    .map(({ port, count, senders, publicSenders, hasMoreSenders }) => {
      const who = port === 'unknown' ? name : `the ${port} port of ${name}`;
      const exposure =
        publicSenders > MANY_SENDERS
          ? `, of which ${publicSenders} are public. It seems to be open to the internet: check the firewall`
          : '';
      return `${who} has rejected ${count} connections from ${hasMoreSenders ? 'at least ' : ''}${senders} addresses${exposure}`;
    });
}

/** Quotes the most frequent warning that no rule takes for a cause, and alarms that may be over. */
function warningNotes({ name, log }: Author): readonly string[] {
  const hasManySenders = log.rejections?.some(({ senders }) => senders > MANY_SENDERS);
  const warnings = log.events.filter(({ incoming, kind }) =>
    incoming
      ? !hasManySenders
      : isProcessError(kind) ||
        (isExcerpt(log) && kind !== 'stopped' && kind !== 'unlisted-address'),
  );
  const oldAlarms = Object.values(log.alarms).filter((event) => !isCurrent(log, event));
  return [...warnings.sort((a, b) => b.count - a.count).slice(0, 1), ...oldAlarms].map((event) =>
    eventText(event, name),
  );
}
