/** Small questions about a member's server log that several rules ask. */

import { counted, nounFor } from '../../base/counted.js';
import { MINUTE } from '../../base/period.js';
import type { LogEvent, LogFacts, LoggedMember, Quotation, Warnings } from './log-facts.js';
import { isConnectionError, isProcessError, type ProcessError } from './log-messages.js';
import { shareAddress, urlParts } from './urls.js';

/** Trouble that goes on is logged again within this time: etcd probes its peers every 30 seconds. */
const REPEAT_MILLIS = 65_000;
/** An ordinary election or restart is over sooner. */
const LASTING_MILLIS = 4000;
/** When a cluster is shut down, its last member is without a leader for a while. */
const SHUTDOWN_MILLIS = 30_000;
/** A member with a large database and a long WAL starts within this time. */
const MAX_START_MILLIS = 10 * MINUTE;
/** A healthy member logs a few warnings too. Pasted lines, however, were chosen for a reason. */
const MIN_WARNINGS = { excerpt: 2, run: 20 };
/** A longer log that lacks the start was rotated, and not chosen by hand. */
const MAX_PASTED_MILLIS = 15 * MINUTE;

/** Whether an event was still being logged when the run or its log ended. */
export function isCurrent({ run }: LogFacts, { lastTime }: Quotation | Warnings): boolean {
  return lastTime === undefined || (run.lastTime ?? 0) - lastTime <= REPEAT_MILLIS;
}

export function isLasting({ firstTime = 0, lastTime = 0 }: LogEvent): boolean {
  return lastTime - firstTime >= LASTING_MILLIS;
}

/** Whether a log begins in the middle of a run, and does not show that the member has served. */
export function isExcerpt({ run }: LogFacts): boolean {
  return (run.startTime === undefined || run.lacksStart === true) && !run.hasServed;
}

/**
 * Whether the last lines of a log are those of a start. A member that logs on for longer, and not
 * of trouble, has become ready even if the line that says so is missing.
 */
export function endsInStart(log: LogFacts): boolean {
  const { end, hasServed, startTime = 0, lastTime = 0 } = log.run;
  const isStarting = end === undefined && !hasServed && !isExcerpt(log);
  return isStarting && lastTime - startTime <= MAX_START_MILLIS;
}

/** Returns the warnings with which a log ends, if they are too many to call it healthy. */
export function finalWarnings(log: LogFacts): Warnings | undefined {
  const { warnings } = log;
  if (warnings === undefined || !isCurrent(log, warnings)) return undefined;
  const isPasted =
    isExcerpt(log) && (log.lastTime ?? 0) - (log.firstTime ?? 0) <= MAX_PASTED_MILLIS;
  return warnings.count >= MIN_WARNINGS[isPasted ? 'excerpt' : 'run'] ? warnings : undefined;
}

export type Failure = LogEvent & { readonly kind: ProcessError };

/**
 * Returns the error that has ended a run, or keeps it from serving. A known message is preferred to
 * a later unknown one, because etcd often ends with a general one such as "discovery failed".
 */
export function failureOf(log: LogFacts): Failure | undefined {
  const { end, hasServed } = log.run;
  if (end !== 'error' && hasServed) return undefined;
  const errors = log.events.filter(
    (event): event is Failure => isProcessError(event.kind) && isCurrent(log, event),
  );
  const known = errors.filter(({ kind }) => kind !== 'fatal');
  // A warning explains something only if the process has not gone on after it.
  const isLastWord = ({ lastTime = 0, kind }: Failure) =>
    kind === 'directory-locked' || (log.run.lastTime ?? 0) - lastTime < LASTING_MILLIS;
  return (
    known.find(({ isFatal }) => isFatal) ??
    known.findLast(isLastWord) ??
    errors.find(({ isFatal }) => isFatal)
  );
}

/** Returns the sign that a member had been without a leader for some time when its log ended. */
export function lackOfLeader(log: LogFacts): LogEvent | undefined {
  const unpublished = log.events.find(({ kind }) => kind === 'unpublished');
  const event = log.events.find(({ kind }) => kind === 'no-leader') ?? unpublished;
  if (event === undefined || !isCurrent(log, event)) return undefined;
  const { end, hasServed, lastTime = 0 } = log.run;
  const millis = lastTime - (event.firstTime ?? 0);
  if (end === 'signal' && hasServed) return millis >= SHUTDOWN_MILLIS ? event : undefined;
  // A log of warnings alone does not show the end of an election, so one line proves little there.
  if (isExcerpt(log)) return event.count > 2 || unpublished ? event : undefined;
  return millis >= LASTING_MILLIS || unpublished ? event : undefined;
}

/** Returns the errors with which a member's own connections to other members keep failing. */
export function outgoingErrors(log: LogFacts): readonly LogEvent[] {
  const errors = log.events.filter(
    (event) => isConnectionError(event.kind) && !event.incoming && isCurrent(log, event),
  );
  if (lackOfLeader(log) !== undefined || failureOf(log)?.kind === 'no-cluster') return errors;
  if (log.run.end !== undefined) return [];
  // A few pasted lines cannot show that an error lasts. It counts unless they show a connection too,
  // or name no fault of the connection.
  const isUnanswered = ({ peerId, kind }: LogEvent): boolean =>
    kind !== 'peer-unhealthy' && isExcerpt(log) && !log.members.some(({ id }) => id === peerId);
  return errors.filter((event) => isLasting(event) || isUnanswered(event));
}

/** Whether an error only says that another member does not answer. A stopped pod has no DNS name. */
export function isSilence({ kind }: LogEvent): boolean {
  return kind === 'peer-unreachable' || kind === 'peer-unhealthy' || kind === 'unknown-host';
}

export function loggedUrls(log: LogFacts | undefined, setting: string): readonly string[] {
  return log?.settings[setting]?.split(',') ?? [];
}

/** Returns the peer URLs that the cluster has for a log's author, or else those that it advertises. */
export function ownPeerUrls(log: LogFacts): readonly string[] {
  const listed = log.members.find(({ id }) => id === log.memberId)?.peerUrls ?? [];
  return listed.length > 0 ? listed : loggedUrls(log, 'initial-advertise-peer-urls');
}

/** Returns the other members: those that the log lists, or else those of `--initial-cluster`. */
export function peersOf(log: LogFacts): readonly (LoggedMember & { readonly name: string })[] {
  const initial = loggedUrls(log, 'initial-cluster').map((entry) => {
    const [name = '', url = ''] = entry.split('=');
    return { id: '', name, peerUrls: [url] };
  });
  return (log.members.length > 0 ? log.members : initial)
    .filter(({ id, peerUrls }) => id !== log.memberId && !shareAddress(peerUrls, ownPeerUrls(log)))
    .map((member) => {
      const entry = initial.find(({ peerUrls }) => shareAddress(peerUrls, member.peerUrls));
      return {
        ...member,
        name: member.name || entry?.name || podAt(member.peerUrls)?.name || member.id,
      };
    })
    .sort((a, b) => a.name.localeCompare(b.name));
}

/** Recognizes the DNS name that Kubernetes gives a StatefulSet's pod: POD.SERVICE.NAMESPACE.svc. */
export function podAt(
  urls: readonly string[],
): { readonly name: string; readonly namespace: string } | undefined {
  const host = urlParts(urls[0] ?? '')?.host ?? '';
  const [, name, namespace] = /^(\w[\w-]*-\d+)\.[\w-]+\.(\w[\w-]*)\.svc(\.|$)/.exec(host) ?? [];
  return name === undefined || namespace === undefined ? undefined : { name, namespace };
}

export function timeText(millis: number): string {
  return `${new Date(millis).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

/** Quotes an event as evidence. @param author given if the verdict is about another member */
export function eventText({ text, count, firstTime }: Quotation, author?: string): string {
  const when =
    firstTime === undefined ? '' : ` ${count > 1 ? 'since' : 'at'} ${timeText(firstTime)}`;
  const often = count > 1 ? ` (${counted(count, 'such line')})` : '';
  return `the log${author === undefined ? '' : ` of ${author}`} says${when}: ${text}${often}`;
}

/** Lists the restarts, elections and member changes just before an error, as evidence. */
export function precedingTexts({ preceding = [] }: Quotation): readonly string[] {
  const texts = preceding.map(({ text, time }) =>
    time === undefined ? text : `${text} at ${new Date(time).toISOString().slice(11, 19)}`,
  );
  return texts.length === 0 ? [] : [`just before, ${texts.join(', ')}`];
}

export function unexplainedText(error: Quotation, author: string): string {
  return [`an error is unexplained: ${eventText(error, author)}`, ...precedingTexts(error)].join(
    '; ',
  );
}

/** Describes a member by its start line, as evidence. */
export function startTexts(log: LogFacts): readonly string[] {
  const peers = peersOf(log).map(({ name }) => name);
  const parts = [
    log.version && `etcd ${log.version}`,
    log.settings['data-dir'] && `data directory ${log.settings['data-dir']}`,
    peers.length > 0 && `${nounFor(peers.length, 'peer')} ${peers.join(', ')}`,
  ].filter(Boolean);
  return parts.length === 0 ? [] : [parts.join('; ')];
}
