/** Says which members and which period the server logs cover. */

import { listText } from '../../base/list-text.js';
import { HOUR } from '../../base/period.js';
import type { Facts } from './facts.js';
import type { LogFacts } from './log-facts.js';
import { ownPeerUrls, peersOf, timeText } from './log-state.js';
import { shareAddress } from './urls.js';

/** A member that is well logs little, so logs that begin or end within this time count as alike. */
const ALIKE_MILLIS = HOUR;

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
  const missing = membersWithoutLog(logs);
  return [
    ...shorter.map(
      (log) => `The log of ${authorOf(log)} only covers the time ${periodText([log])}.`,
    ),
    ...(missing.length > 0 ? [`There is no log of ${listText(missing)}.`] : []),
  ];
}

/**
 * Returns the files that stand in the place of a missing log: if `m1.log` is the log of m1, then
 * `m3.log` was meant to be that of m3.
 */
export function filesMeantAsLogs(
  logs: readonly LogFacts[],
  files: readonly string[],
): readonly { readonly member: string; readonly file: string }[] {
  return membersWithoutLog(logs).flatMap((member) => {
    const file = files.find(
      (each) =>
        each.includes(member) &&
        logs.some(
          ({ name, source }) =>
            name && each.replaceAll(member, name) === source.replaceAll(member, name),
        ),
    );
    return file === undefined ? [] : { member, file };
  });
}

/** Returns no names if a log does not tell whose it is. */
function membersWithoutLog(logs: readonly LogFacts[]): readonly string[] {
  const { end } = periodOf(logs);
  const newest = logs.find((log) => periodOf([log]).end === end);
  if (newest === undefined || logs.some(({ memberId }) => memberId === undefined)) return [];
  return peersOf(newest)
    .filter(
      ({ id, peerUrls }) =>
        !logs.some((log) => log.memberId === id || shareAddress(ownPeerUrls(log), peerUrls)),
    )
    .map(({ name }) => name);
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
