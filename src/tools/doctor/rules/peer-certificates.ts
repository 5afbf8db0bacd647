/**
 * The doctor's rule for members that refuse each other's peer certificates. A server seldom says
 * why it refuses one. So the rule compares a member's certificate with those that the other members
 * present, and uses how they reacted when the doctor presented it to them.
 */

import { listText } from '../../../base/list-text.js';
import type { CertificateFacts } from '../../../protocol/tls/certificate-facts.js';
import type { Facts, PortFacts } from '../facts.js';
import { fileOf, settingOf, settingText, urlsOf } from '../settings.js';
import { setSteps, startStep } from '../settings-advice.js';
import {
  isMemberPort,
  othersText,
  portsAt,
  type Subject,
  type SubjectRule,
  subjectsOf,
} from '../subjects.js';
import type { Step, Verdict } from '../verdict.js';
import { isCutOff, linkTexts } from './addresses.js';
import { hostsIn } from './start-resources.js';

/** The TLS port of another member. */
interface Peer extends PortFacts {
  readonly name: string;
  readonly isServing: boolean;
}

/** How a member's certificates compare with those of the others. */
interface Comparison {
  readonly subject: Subject;
  readonly certificate: CertificateFacts;
  /** Its own peer port; undefined if it does not run. */
  readonly port: PortFacts | undefined;
  readonly peers: readonly Peer[];
  /**
   * The other member to compare with in the evidence and the advice: one that serves, if any does.
   */
  readonly reference: Peer;
  /** What the others did when the doctor presented the member's certificate to them. */
  readonly reception: 'refused' | 'accepted' | 'unknown';
  /**
   * Whether none of the other members' certificates is issued by an authority that this member
   * trusts.
   */
  readonly trustsNone: boolean;
}

type Finding = Omit<Verdict, 'id'> | undefined;

/** Reports a member that is cut off because it and the others refuse each other's certificates. */
export const refusedCertificates: SubjectRule = (subject, facts) => {
  const comparison = compare(subject, facts);
  if (comparison === undefined) return [];
  const isJoining = subject.condition === 'stopped' && subject.settings !== undefined;
  // A certificate can be good for accepting connections but not for opening them. The member then
  // goes on serving over the connections that the others open, but the fault is still reported.
  const isHalfConnected = comparison.reception === 'refused' && comparison.port?.flaw !== undefined;
  if (!isJoining && !isHalfConnected && !isCutOff(facts, subject)) return [];
  const found =
    otherAuthority(comparison) ??
    untrustedAuthority(comparison) ??
    flawedCertificate(comparison, facts.atMillis) ??
    unwantedNames(comparison) ??
    unexplainedRefusal(comparison);
  if (found === undefined) return [];
  return [
    {
      id: 'certificate-refused',
      title: found.title,
      evidence: [...found.evidence, ...linkTexts(facts, subject), ...othersText(facts, subject)],
      next: [...found.next, startStep(subject, isJoining ? 'start' : 'restart')],
    },
  ];
};

/** Compares a member's peer certificate with the other members'. Undefined if either is unknown. */
function compare(subject: Subject, facts: Facts): Comparison | undefined {
  const peers = peersOf(facts, subject);
  const reference = peers.find(({ isServing }) => isServing) ?? peers[0];
  const port = tlsPortOf(facts, subject);
  const certificate =
    port?.certificate ?? fileOf(subject.settings, 'peer-cert-file')?.certificates?.[0];
  if (reference === undefined || certificate === undefined) return undefined;
  // An expired certificate has a rule of its own. The self-signed certificates of --peer-auto-tls
  // are not verified by any member.
  const isAutomatic =
    certificate.subject === 'O=etcd' && certificate.issuer === certificate.subject;
  if (certificate.daysLeft < 0 || isAutomatic) return undefined;
  const isOwn = (file: string | undefined) => file !== undefined && file === subject.settings?.file;
  const answers = peers.map(({ askedAs, state }) => (isOwn(askedAs) ? state : undefined));
  const isRefused = answers.every((state) => state === 'open');
  const reception = answers.includes('etcd') ? 'accepted' : isRefused ? 'refused' : 'unknown';
  const trustsNone = peers.every(({ trust }) => {
    return isOwn(trust?.file) && /authority|self-signed/.test(trust?.flaw?.fault ?? '');
  });
  return { subject, certificate, port, peers, reference, reception, trustsNone };
}

function refusedText({ name }: Subject): string {
  return `The other members refuse the peer certificate of ${name}`;
}

function written({ settings }: Subject, name: string): readonly string[] {
  const setting = settingOf(settings, name);
  return setting === undefined ? [] : [settingText(setting)];
}

/** Finds that the member's certificate is from an authority that the other members do not trust. */
function otherAuthority(comparison: Comparison): Finding {
  const { subject, certificate, port, peers, reference, reception, trustsNone } = comparison;
  const isOther = ({ certificate: theirs, authorityKeyId }: Peer) =>
    theirs?.issuer !== certificate.issuer ||
    Boolean(port?.authorityKeyId && authorityKeyId && port.authorityKeyId !== authorityKeyId);
  const differs = peers.every(isOther);
  // Members may trust several authorities, so a different issuer is no fault by itself. It counts
  // if the others have refused the certificate, or if the member has no leader and nothing else is
  // known.
  const isProved =
    reception === 'refused' &&
    (differs || trustsNone || peers.some(({ detail }) => detail === 'unknown ca'));
  const isOddOneOut = differs && (reference.isServing || haveOneAuthority(peers));
  const isLikely = reception === 'unknown' && subject.condition === 'waiting' && isOddOneOut;
  if (!isProved && !isLikely) return undefined;
  const { issuer } = reference.certificate ?? {};
  const theirs = issuer === certificate.issuer ? 'another authority of the same name' : issuer;
  const mayDistrust = trustsNone || subject.settings === undefined;
  return {
    title: `${refusedText(subject)}: it is from another authority`,
    evidence: [
      `it is issued by ${certificate.issuer}, and that of ${reference.name} by ${theirs}`,
      ...written(subject, 'peer-cert-file'),
    ],
    next: [issueStep(subject, issuer), ...(mayDistrust ? [trustStep(subject, reference)] : [])],
  };
}

/** Finds that the member does not trust the authority of the other members' certificates. */
function untrustedAuthority({ subject, reference, trustsNone }: Comparison): Finding {
  if (!trustsNone) return undefined;
  return {
    title: `${subject.name} does not trust the authority of the other members' peer certificates`,
    evidence: [
      `that of ${reference.name} is issued by ${reference.certificate?.issuer}`,
      ...written(subject, 'peer-trusted-ca-file'),
    ],
    next: [trustStep(subject, reference)],
  };
}

function namesText({ alternativeNames }: CertificateFacts): string {
  return alternativeNames.join(', ') || 'no host';
}

/** Finds a fault in the certificate itself: its dates, its host names or its key usage. */
function flawedCertificate(
  { subject, certificate, port, reception }: Comparison,
  nowMillis: number,
): Finding {
  const isEarly = Date.parse(certificate.notBefore) > nowMillis;
  const flaw = isEarly
    ? `it is not valid yet, only from ${certificate.notBefore}`
    : flawText(port, reception === 'accepted');
  if (flaw === undefined) return undefined;
  const text = 'If a clock is wrong, here or where it was issued, correct that first';
  return {
    title: `${refusedText(subject)}: ${flaw}`,
    evidence: [`it is valid for ${namesText(certificate)}`, ...written(subject, 'peer-cert-file')],
    next: [
      ...(isEarly ? [{ text, optional: true } as const] : []),
      issueStep(subject, certificate.issuer),
    ],
  };
}

/** Finds that the member's `--peer-cert-allowed-cn` excludes all other members. */
function unwantedNames({ subject, peers, reference }: Comparison): Finding {
  const allowed = urlsOf(subject.settings, 'peer-cert-allowed-cn');
  const names = peers.map(
    ({ certificate }) => /(?:^|, )CN=([^,]*)/.exec(certificate?.subject ?? '')?.[1] ?? '',
  );
  if (allowed.length === 0 || names.some((name) => allowed.includes(name))) return undefined;
  return {
    title: `${subject.name} refuses the other members' peer certificates: their common name is not in its --peer-cert-allowed-cn`,
    evidence: [
      `that of ${reference.name} is issued for ${reference.certificate?.subject}`,
      ...written(subject, 'peer-cert-allowed-cn'),
    ],
    next: setSteps(subject, 'peer-cert-allowed-cn', [...new Set(names)].join()),
  };
}

/**
 * The last resort: the other members refuse the certificate, but do not say why, and their settings
 * are not known. Lists what they may demand.
 */
function unexplainedRefusal({
  subject,
  certificate,
  peers,
  reference,
  reception,
}: Comparison): Finding {
  if (reception !== 'refused') return undefined;
  const text = `It must be issued by an authority in their --peer-trusted-ca-file, allow clientAuth, name the address from which ${subject.name} connects, and match their --peer-cert-allowed-cn or --peer-cert-allowed-hostname. Their server log says which check fails`;
  return {
    title: refusedText(subject),
    evidence: [
      ...peers.map(
        ({ name, detail }) =>
          `${name} ends the connection ${detail ? `with "${detail}"` : 'after the handshake'}`,
      ),
      `it is issued for ${certificate.subject} and ${namesText(certificate)}; that of ${reference.name} for ${reference.certificate?.subject}`,
      ...written(subject, 'peer-cert-file'),
    ],
    next: [{ text, optional: true }, issueStep(subject, reference.certificate?.issuer)],
  };
}

function tlsPortOf(facts: Facts, { peerUrls }: Subject): PortFacts | undefined {
  return portsAt(facts, 'peer', peerUrls).find((port) => {
    return (
      peerUrls.includes(port.url) && port.certificate !== undefined && isMemberPort(facts, port)
    );
  });
}

/** Returns the TLS peer ports of the other members. */
function peersOf(facts: Facts, subject: Subject): readonly Peer[] {
  const others = subjectsOf(facts).filter(({ name }) => name !== subject.name);
  const known = others.flatMap((other) => {
    const port = tlsPortOf(facts, other);
    return port ? { ...port, name: other.name, isServing: other.condition === 'serving' } : [];
  });
  if (others.length > 0) return known;
  // No list of members could be read, but the settings name the others.
  const own = portsAt(facts, 'peer', subject.peerUrls).map(
    ({ certificate }) => certificate?.fingerprint,
  );
  return (facts.ports ?? [])
    .filter(
      ({ role, certificate }) =>
        role === 'peer' && certificate && !own.includes(certificate.fingerprint),
    )
    .map((port) => ({ ...port, name: port.url, isServing: false }));
}

function haveOneAuthority(peers: readonly Peer[]): boolean {
  return (
    new Set(
      peers.map(({ certificate, authorityKeyId }) => `${certificate?.issuer} ${authorityKeyId}`),
    ).size === 1
  );
}

/**
 * Describes the flaw of the certificate at a port; undefined if it has none.
 * @param isAccepted whether the other members accept it as a client certificate. If its key usage
 *   is wrong all the same, then serverAuth is what it lacks.
 */
function flawText(port: PortFacts | undefined, isAccepted: boolean): string | undefined {
  const { fault, reason } = port?.flaw ?? {};
  if (fault === 'host') return `it is not valid for the host of ${port?.url}`;
  if (fault !== 'purpose') return reason;
  return isAccepted
    ? 'its key usage lacks serverAuth'
    : 'its key usage must have both serverAuth and clientAuth';
}

function issueStep(subject: Subject, issuer: string | undefined): Step {
  const { name, settings, peerUrls } = subject;
  const [file, key] = ['peer-cert-file', 'peer-key-file'].map(
    (each) => fileOf(settings, each)?.path,
  );
  const hosts = hostsIn(peerUrls);
  const kubeadm =
    issuer === 'CN=etcd-ca' && (file?.endsWith('/etcd/peer.crt') ?? true)
      ? '. With kubeadm: copy etcd/ca.crt and etcd/ca.key from a working node, remove etcd/peer.crt and etcd/peer.key, and run `kubeadm init phase certs etcd-peer`'
      : '';
  return {
    text: `Have the other members' authority, ${issuer}, issue a certificate for ${listText(hosts)} with serverAuth and clientAuth, and put it at ${file ?? `the --peer-cert-file of ${name}`}${kubeadm}`,
    member: name,
    certificate: { file, key_file: key, issuer, hosts },
  };
}

function trustStep({ name, settings }: Subject, reference: Peer): Step {
  const file = fileOf(settings, 'peer-trusted-ca-file')?.path;
  return {
    text: `Copy the --peer-trusted-ca-file of ${reference.name} to ${file ?? `that of ${name}`}`,
    member: name,
    trust: { file, issuer: reference.certificate?.issuer ?? '' },
  };
}
