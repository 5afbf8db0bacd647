/**
 * The rules for connections that server logs show to be refused. A member's own connections go to
 * other members, so their errors count. Anybody can cause a line about a rejected connection, so such
 * a line only explains trouble between members that other lines have shown.
 */

import type { Facts } from '../../facts.js';
import type { LogEvent, LogFacts } from '../../log-facts.js';
import { isConnectionError, LOG_KINDS } from '../../log-messages.js';
import {
  eventText,
  failureOf,
  isCurrent,
  isExcerpt,
  isLasting,
  lackOfLeader,
  outgoingErrors,
  peersOf,
} from '../../log-state.js';
import { platformOf } from '../../platform.js';
import { procedure } from '../../procedure.js';
import { startStep } from '../../settings-advice.js';
import { subjectsOf } from '../../subjects.js';
import { urlParts } from '../../urls.js';
import type { DraftVerdict, Rule } from '../../verdict.js';
import { type Author, authorsIn, currentAuthors, examineStep, peerName } from './authors.js';
import { CONNECTION_MEANINGS, type ConnectionMeaning } from './connection-meanings.js';

/** A member tries again ten times a second. Fewer rejections than this are of some client. */
const MIN_REJECTIONS = 10;

interface Refusal {
  readonly author: Author;
  readonly event: LogEvent;
  readonly meaning: ConnectionMeaning;
  /** The name of the member that is cut off. */
  readonly victim: string;
}

/** Reports members that refuse each other, the most telling error first. */
export const loggedRefusals: Rule = (facts) => {
  const precedence = ({ event }: Refusal): number =>
    event.kind === 'fatal' ? 0 : LOG_KINDS.indexOf(event.kind);
  return authorsIn(facts)
    .flatMap((author) => refusalsIn(author, facts))
    .sort((a, b) => precedence(a) - precedence(b))
    .flatMap((refusal) => verdictOf(refusal, facts) ?? []);
};

function refusalsIn(author: Author, facts: Facts): readonly Refusal[] {
  const { log } = author;
  const outgoing = outgoingErrors(log);
  const answered = outgoing.filter((event) => isPeerUp(event, outgoing));
  // The name of a stopped pod does not resolve either, so DNS is blamed only before a first success.
  const lookups = log.run.hasServed ? [] : outgoing.filter(({ kind }) => kind === 'unknown-host');
  const rejected = rejectedMember(author, answered, facts);
  const rejections = log.events.filter(
    (event) =>
      mayBeOfMember(event, log) && (answered.length > 0 || event.incoming?.port === 'peer'),
  );
  return [
    ...[...answered, ...lookups].map((event) => ({
      event,
      victim: victimOf(event, author, facts),
    })),
    ...rejections.flatMap((event) => (rejected === undefined ? [] : { event, victim: rejected })),
  ].flatMap(({ event, victim }) => {
    const meaning = isConnectionError(event.kind) ? CONNECTION_MEANINGS[event.kind] : undefined;
    return meaning ? { author, event, meaning, victim } : [];
  });
}

/** Whether something listened at a peer's URL, at the time of this error and of the latest one. */
function isPeerUp(event: LogEvent, outgoing: readonly LogEvent[]): boolean {
  const latest = outgoing.findLast(({ peerId }) => peerId === event.peerId) ?? event;
  return [event, latest].every(
    ({ kind }) => kind !== 'peer-unreachable' && kind !== 'unknown-host',
  );
}

function isIsolated({ condition, log }: Author): boolean {
  return condition !== 'serving' && (lackOfLeader(log) ?? failureOf(log)) !== undefined;
}

/** Of the two ends of a failing connection, returns the name of the one that is in trouble. */
function victimOf({ kind, peerId }: LogEvent, author: Author, facts: Facts): string {
  const { log, condition } = author;
  const failing = outgoingErrors(log).filter((each) => each.kind === kind).length;
  const failsWithAll = failing > 1 && failing >= peersOf(log).length;
  const isInCluster = (log.run.hasServed || condition === 'serving') && !isIsolated(author);
  return isInCluster && !failsWithAll && peerId !== undefined
    ? peerName(peerId, author, facts)
    : author.name;
}

/**
 * Returns the name of the member whose trouble the connections that `author` rejects can explain, if
 * there is one. A member that is down opens no connections, so it is not the one that is rejected.
 * @param answered the errors of the author's own connections to members that are up
 */
function rejectedMember(
  author: Author,
  answered: readonly LogEvent[],
  facts: Facts,
): string | undefined {
  const { log } = author;
  const isVague = ({ kind }: LogEvent): boolean =>
    kind === 'peer-unhealthy' || kind === 'bad-certificate';
  const [first] = answered;
  if (first !== undefined)
    return answered.every(isVague) ? victimOf(first, author, facts) : undefined;
  for (const other of authorsIn(facts)) {
    const refused = outgoingErrors(other.log).find(
      ({ kind, peerId }) => kind === 'bad-certificate' && peerId === log.memberId,
    );
    if (refused !== undefined) return victimOf(refused, other, facts);
  }
  return outgoingErrors(log).length === 0 && (isIsolated(author) || isExcerpt(log))
    ? author.name
    : undefined;
}

/** Whether rejected connections fit a member by their port, their sender and their number. */
function mayBeOfMember(event: LogEvent, log: LogFacts): boolean {
  const { incoming, count, kind } = event;
  if (incoming === undefined || incoming.port === 'client' || !isCurrent(log, event)) return false;
  // Only a member gets as far as sending a cluster id or a version.
  if (incoming.sender === undefined) return kind === 'other-cluster' || kind === 'other-version';
  const hosts = peersOf(log).flatMap(({ peerUrls }) =>
    peerUrls.map((url) => urlParts(url)?.host ?? ''),
  );
  const areAddressesKnown = hosts.length > 0 && hosts.every((host) => /^[\d.]+$/.test(host));
  // To connect from an unexpected address is the very fault of the kind `wrong-host`.
  const isStranger = areAddressesKnown && !hosts.includes(incoming.sender) && kind !== 'wrong-host';
  // These are checked only in a certificate from the members' own authority.
  const isOfAuthority = kind === 'wrong-host' || kind === 'wrong-name';
  return (count >= MIN_REJECTIONS || (isOfAuthority && isExcerpt(log))) && !isStranger;
}

function verdictOf(
  { author, event, meaning, victim }: Refusal,
  facts: Facts,
): DraftVerdict | undefined {
  const subject = subjectsOf(facts).find(({ name }) => name === victim);
  // A running cluster that does not list the victim has removed it since.
  if (subject === undefined ? author.condition === 'serving' : subject.condition === 'serving')
    return undefined;
  const member = subject ?? { name: victim, directory: undefined };
  const { id, problem, remedy, harm } = meaning;
  const own = authorsIn(facts).find(({ name }) => name === victim);
  const isProved = own === undefined || isIsolated(own);
  return {
    id,
    members: [victim],
    premises: [
      isProved
        ? { basis: 'conclusive' }
        : {
            basis: 'reported',
            claim: `that ${victim} is the one that is cut off`,
            check: examineStep(member, facts),
          },
    ],
    title: `${victim} ${isProved ? 'is cut off' : 'has failing peer connections'}: ${problem}`,
    evidence: [eventText(event, victim === author.name ? undefined : author.name)],
    next: [
      harm ? procedure([harm], [{ text: remedy }]) : { text: remedy },
      id === 'other-cluster' ? examineStep(member, facts) : startStep(member, 'restart'),
    ],
  };
}

/** Reports a member that keeps rejecting clients because a certificate has expired. */
export const loggedExpiry: Rule = (facts) =>
  currentAuthors(facts).flatMap((author) => {
    const { name, log } = author;
    const event = log.events.find((each) => {
      const isRepeated = isExcerpt(log)
        ? each.count > 1
        : each.count >= MIN_REJECTIONS && isLasting(each);
      const isOfClient =
        each.incoming?.port === 'client' ||
        (each.incoming?.port === 'unknown' && outgoingErrors(log).length === 0);
      return (
        each.kind === 'expired-certificate' && isOfClient && isRepeated && isCurrent(log, each)
      );
    });
    if (event === undefined || log.run.end !== undefined) return [];
    const whose = event.text.includes('remote error') ? 'its own' : 'their';
    const isKubeadm = platformOf(author)?.kind === 'static-pod';
    return {
      id: 'certificate-expired',
      title: `Connections from ${event.incoming?.sender ?? 'clients'} to ${name} keep failing: ${whose} certificate has expired, or is not valid yet`,
      evidence: [eventText(event)],
      members: [name],
      next: [
        { text: 'Check the clocks, and renew that certificate' },
        ...(isKubeadm
          ? [
              {
                text: 'With kubeadm, this lists the dates',
                command: 'kubeadm certs check-expiration',
                optional: true,
              } as const,
            ]
          : []),
      ],
    };
  });
