import type { Facts, PortFacts } from '../facts.js';
import { fileOf, settingOf, settingText } from '../settings.js';
import { startStep } from '../settings-advice.js';
import {
  isMemberPort,
  listText,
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

/** Reports a member that is cut off because it and the others do not accept each other's certificates. */
export const refusedCertificates: SubjectRule = (subject, facts) => {
  const isJoining = subject.condition === 'stopped' && subject.settings !== undefined;
  if (!isJoining && !isCutOff(facts, subject)) return [];
  const peers = peersOf(facts, subject);
  const own = tlsPortOf(facts, subject);
  const certificate =
    own?.certificate ?? fileOf(subject.settings, 'peer-cert-file')?.certificates?.[0];
  // An expired certificate has its own rule, and --peer-auto-tls checks none.
  const isUnchecked =
    certificate?.subject === 'O=etcd' && certificate.issuer === certificate.subject;
  if (peers.length === 0 || certificate === undefined || certificate.daysLeft < 0 || isUnchecked)
    return [];
  const { file } = subject.settings ?? {};
  const distrusted = peers.filter(({ trust }) => {
    return (
      file !== undefined &&
      trust?.file === file &&
      /authority|self-signed/.test(trust.flaw?.fault ?? '')
    );
  });
  const refusing = peers.filter(
    ({ askedAs, state }) => file !== undefined && askedAs === file && state === 'open',
  );
  const isAccepted = peers.some(
    ({ askedAs, state }) => file !== undefined && askedAs === file && state === 'etcd',
  );
  const [model = peers[0] as Peer] = peers.filter(({ isServing }) => isServing);
  const isOther = (peer: Peer) =>
    peer.certificate?.issuer !== certificate.issuer ||
    Boolean(
      own?.authorityKeyId && peer.authorityKeyId && own.authorityKeyId !== peer.authorityKeyId,
    );
  // Where no member serves, the one that differs from all others is taken to be wrong.
  const isOdd =
    peers.every(isOther) &&
    (model.isServing || file !== undefined || peers.length === 1 || haveOneAuthority(peers));
  const isOtherAuthority =
    refusing.length === peers.length
      ? isOdd ||
        refusing.some(({ detail }) => detail === 'unknown ca') ||
        distrusted.length === peers.length
      : isOdd && subject.condition === 'waiting' && !isAccepted;
  const trusts = distrusted.length === peers.length ? [trustStep(subject, model)] : [];
  const verdict = (
    problem: string,
    evidence: readonly string[],
    steps: readonly Step[],
  ): Verdict[] => [
    {
      id: 'certificate-refused',
      title: problem,
      evidence: [...evidence, ...linkTexts(facts, subject), ...othersText(facts, subject)],
      next: [...steps, startStep(subject, isJoining ? 'start' : 'restart')],
    },
  ];
  const refused = `The other members refuse the peer certificate of ${subject.name}`;
  const written = (name: string) =>
    [settingOf(subject.settings, name) ?? []].flat().map(settingText);
  const issuers = [
    `it is issued by ${certificate.issuer}, and that of ${model.name} by ${model.certificate?.issuer === certificate.issuer ? 'another authority of the same name' : model.certificate?.issuer}`,
  ];
  if (isOtherAuthority) {
    const unknown = file === undefined ? [trustStep(subject, model)] : trusts;
    return verdict(
      `${refused}: it is from another authority`,
      [...issuers, ...written('peer-cert-file')],
      [issueStep(subject, model.certificate?.issuer), ...unknown],
    );
  }
  if (trusts.length > 0) {
    const title = `${subject.name} does not trust the authority of the other members' peer certificates`;
    const evidence = [`that of ${model.name} is issued by ${model.certificate?.issuer}`];
    return verdict(title, [...evidence, ...written('peer-trusted-ca-file')], trusts);
  }
  const isEarly = Date.parse(certificate.notBefore) > facts.atMillis;
  const flaw = isEarly
    ? `it is not valid before ${certificate.notBefore}`
    : flawText(own, isAccepted);
  if (flaw !== undefined) {
    const clock: Step = {
      text: 'If a clock is wrong, here or where it was issued, correct that first',
      optional: true,
    };
    const names = `it is valid for ${certificate.alternativeNames.join(', ') || 'no host'}`;
    return verdict(
      `${refused}: ${flaw}`,
      [names, ...written('peer-cert-file')],
      [...(isEarly ? [clock] : []), issueStep(subject, certificate.issuer)],
    );
  }
  if (refusing.length < peers.length) return [];
  const ends = refusing.map(
    ({ name, detail }) =>
      `${name} ends the connection${detail ? ` with "${detail}"` : ' after the handshake'}`,
  );
  const check: Step = {
    text: `It must be issued by an authority in their --peer-trusted-ca-file, allow clientAuth, name the address from which ${subject.name} connects, and fit their --peer-cert-allowed-cn or --peer-cert-allowed-hostname. Their log says which it does not`,
    optional: true,
  };
  const evidence = [
    ...ends,
    `it is issued for ${certificate.subject} and ${certificate.alternativeNames.join(', ') || 'no host'}; that of ${model.name} for ${model.certificate?.subject}`,
  ];
  return verdict(
    refused,
    [...evidence, ...written('peer-cert-file')],
    [check, issueStep(subject, model.certificate?.issuer)],
  );
};

function tlsPortOf(facts: Facts, { peerUrls }: Subject): PortFacts | undefined {
  return portsAt(facts, 'peer', peerUrls).find((port) => {
    return (
      peerUrls.includes(port.url) && port.certificate !== undefined && isMemberPort(facts, port)
    );
  });
}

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

/** @param isAccepted whether the others take the certificate with which the member dials them */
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
    issuer === 'CN=etcd-ca'
      ? '. With kubeadm: copy etcd/ca.crt and etcd/ca.key from a node that serves, remove etcd/peer.crt and etcd/peer.key, and run `kubeadm init phase certs etcd-peer`'
      : '';
  return {
    text: `Have the other members' authority, ${issuer}, issue a certificate for ${listText(hosts)} with serverAuth and clientAuth, and put it at ${file ?? `the --peer-cert-file of ${name}`}${kubeadm}`,
    member: name,
    certificate: { file, key_file: key, issuer, hosts },
  };
}

function trustStep({ name, settings }: Subject, model: Peer): Step {
  const file = fileOf(settings, 'peer-trusted-ca-file')?.path;
  return {
    text: `Copy the --peer-trusted-ca-file of ${model.name} to ${file ?? `that of ${name}`}`,
    member: name,
    trust: { file, issuer: model.certificate?.issuer ?? '' },
  };
}
