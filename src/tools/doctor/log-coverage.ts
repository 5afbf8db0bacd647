/** Says which members and which period the server logs cover. */

import type { Facts } from './facts.js';
import type { LogFacts } from './log-facts.js';
import { ownPeerUrls, peersOf, timeText } from './log-state.js';
import { listText } from './subjects.js';
import { shareAddress } from './urls.js';

/** A member that is well logs little, so logs that begin or end within this time count as alike. */
const ALIKE_MILLIS = 3_600_000;

/** Returns words such as "the server logs of cp1 and cp2, from … up to …". */
export function coverageText(logs: readonly LogFacts[]): string {
  const names = listText(logs.map(authorOf).sort());
  const period = periodText(logs);
  return `the server ${logs.length > 1 ? 'logs' : 'log'} of ${names}${period && `, ${period}`}`;
}

/** Returns the limits of {@link coverageText}: logs that are shorter, and members that have none. */
export function coverageGaps(logs: readonly LogFacts[]): readonly string[] {
  const { start, end } = periodOf(logs);
  const shorter = logs.filter((log) => {
    const own = periodOf([log]);
    return own.end > 0 && Math.max(own.start - start, end - own.end) > ALIKE_MILLIS;
  });
  const newest = logs.find((log) => periodOf([log]).end === end);
  const missing = (newest === undefined ? [] : peersOf(newest)).filter(
    ({ id, peerUrls }) =>
      !logs.some((log) => log.memberId === id || shareAddress(ownPeerUrls(log), peerUrls)),
  );
  const areAllIdentified = logs.every(({ memberId }) => memberId !== undefined);
  return [
    ...shorter.map((log) => `The log of ${authorOf(log)} reaches only ${periodText([log])}.`),
    ...(missing.length > 0 && areAllIdentified
      ? [`There is no log of ${listText(missing.map(({ name }) => name))}.`]
      : []),
  ];
}

export function coverageJson({ logs }: Facts): readonly object[] | undefined {
  return logs?.map((log) => {
    const { start, end } = periodOf([log]);
    const period = end > 0 && {
      start: new Date(start).toISOString(),
      end: new Date(end).toISOString(),
    };
    return { member: authorOf(log), source: log.source, ...period };
  });
}

function authorOf({ name, origin, memberId, source }: LogFacts): string {
  return name ?? origin ?? memberId ?? (source === '-' ? '1 member' : `the member in ${source}`);
}

/** The end is 0 if no line has a time. */
function periodOf(logs: readonly LogFacts[]): { readonly start: number; readonly end: number } {
  const end = Math.max(0, ...logs.map(({ lastTime, run }) => lastTime ?? run.lastTime ?? 0));
  return { start: Math.min(...logs.map(({ firstTime }) => firstTime ?? end)), end };
}

function periodText(logs: readonly LogFacts[]): string {
  const { start, end } = periodOf(logs);
  return end > 0 ? `from ${timeText(start).replace(' UTC', '')} up to ${timeText(end)}` : '';
}
