/**
 * The doctor's rules for a member that runs, but cannot be reached at its URLs: it listens at
 * another address or with another scheme, its machine has a new address, or a firewall or DNS is in
 * the way.
 */

import { listText } from '../../../base/list-text.js';
import { clusterCommand, fileCommand } from '../advice.js';
import type { Facts, PortFacts } from '../facts.js';
import { knownMembers } from '../member-settings.js';
import { serverName } from '../member-state.js';
import { initialCluster, listenedUrls, settingOf, settingText, urlsOf } from '../settings.js';
import { setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import {
  hasLeader,
  isMemberPort,
  portsAt,
  type Subject,
  type SubjectRule,
  serversWithoutLink,
  subjectsOf,
} from '../subjects.js';
import { isLoopbackUrl, isSameUrl, receives, urlParts, urlText } from '../urls.js';
import type { Step, Verdict } from '../verdict.js';

/**
 * Whether a member of a cluster of several runs, but is not known to have a leader, or lacks a
 * connection to another running member.
 */
export function isCutOff(facts: Facts, subject: Subject): boolean {
  const { condition, settings } = subject;
  const size = knownMembers(facts).length || initialCluster(settings).length;
  if (condition === 'stopped' || size < 2) return false;
  return condition !== 'serving' || serversWithoutLink(facts, subject).length > 0;
}

/** Returns the line of evidence that names the members without a connection to this one, if any. */
export function linkTexts(facts: Facts, subject: Subject): readonly string[] {
  const names = serversWithoutLink(facts, subject).map((server) => serverName(facts, server));
  if (names.length === 0) return [];
  return [
    `${listText(names)} ${names.length === 1 ? 'has' : 'have'} no connection to ${subject.name}`,
  ];
}

/** Reports a running member that is not at the peer URL at which the others look for it. */
export const wrongPeerAddress: SubjectRule = (subject, facts) => {
  if (!isCutOff(facts, subject)) return [];
  const ports = subject.peerUrls.flatMap(
    (url) => portsAt(facts, 'peer', [url]).find((port) => port.url === url) ?? [],
  );
  const [port] = ports;
  const isRight = (each: PortFacts) => isMemberPort(facts, each) && !hasOtherScheme(each);
  if (port === undefined || ports.some(isRight)) return [];
  if (isMemberPort(facts, port)) return [otherScheme(subject, port, facts)];
  const { settings } = subject;
  const misplaced = settings?.isOfThisMachine && wrongListenAddress(subject, settings, port, facts);
  return misplaced ? [misplaced] : blockedPeerPort(subject, port, facts);
};

function hasOtherScheme({ url, isTls }: PortFacts): boolean {
  return isTls !== undefined && isTls !== /^(https|unixs):/.test(url);
}

/**
 * Returns the step that changes a member's peer URLs in the cluster, through members with a leader.
 */
function updateSteps(subject: Subject, urls: readonly string[], facts: Facts): readonly Step[] {
  const words = ['member', 'update', subject.member?.id ?? 'ID', `--peer-urls=${urls.join()}`];
  const others = facts.servers.filter(
    ({ status, memberId }) => status?.leaderId && memberId !== subject.member?.id,
  );
  const command = clusterCommand(facts, words, others.length > 0 ? others : undefined);
  return [{ text: `Tell the cluster the new URL of ${subject.name}`, command }];
}

/**
 * Returns the verdict for a member that speaks TLS at an `http://` peer URL, or plain HTTP at an
 * `https://` one. The advice either changes the URL in the cluster, or changes the member back.
 */
function otherScheme(subject: Subject, { url, isTls }: PortFacts, facts: Facts): Verdict {
  const { name, settings } = subject;
  const withScheme = (text: string, scheme: string) => text.replace(/\bhttps?:/g, `${scheme}:`);
  const listened = settingOf(settings, 'listen-peer-urls');
  const expected = isTls ? 'http' : 'https';
  const changeBack = [
    ...setSteps(subject, 'listen-peer-urls', withScheme(listened?.value ?? url, expected)),
    ...setSteps(subject, 'initial-advertise-peer-urls', subject.peerUrls.join()),
    ...(isTls || settingOf(settings, 'peer-cert-file') || settingOf(settings, 'peer-auto-tls')
      ? []
      : [
          {
            text: `Give ${name} --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, as the other members have`,
          },
        ]),
    startStep(subject, 'restart'),
  ];
  // The other members can switch to an https:// URL only if they have peer certificates themselves.
  const othersUseTls = knownMembers(facts).some(({ peerUrls }) =>
    peerUrls.some((each) => each.startsWith('https:')),
  );
  const mayUpdate = isTls && othersUseTls && hasLeader(facts);
  return {
    id: 'scheme-differs',
    title: `${name} ${isTls ? 'speaks TLS (https)' : 'speaks plain HTTP without TLS'} at its peer port, but the other members dial ${url}`,
    evidence: [...(listened ? [settingText(listened)] : []), ...linkTexts(facts, subject)],
    next: mayUpdate ? updateSteps(subject, [withScheme(url, 'https')], facts) : changeBack,
  };
}

/** Returns the URL at which a member must listen to get the connections to `url`. */
function listenUrlFor(url: string, { hosts }: SettingsFacts): string {
  const parts = urlParts(url);
  if (parts === undefined) return url;
  const { isLocal = /^127\./.test(parts.host), addresses = [parts.host] } = hosts[parts.host] ?? {};
  return urlText({ ...parts, host: (isLocal && addresses[0]) || '0.0.0.0' });
}

/** Returns the verdict for a member whose `--listen-*-urls` do not include the address of `url`. */
function listenVerdict(
  subject: Subject,
  settings: SettingsFacts,
  side: 'peer' | 'client',
  url: string,
): Verdict {
  const name = `listen-${side}-urls`;
  const setting = settingOf(settings, name);
  const listened = listenedUrls(settings, side) ?? [];
  const wanted = listenUrlFor(url, settings);
  // Keep the present client addresses, because clients on the same machine may use them.
  const kept =
    side === 'client' && setting ? listened.filter((each) => !receives(wanted, each, {})) : [];
  return {
    id: 'not-listening',
    title: `${subject.name} listens at ${listText(listened)}, but ${side === 'peer' ? 'the other members' : 'clients'} expect it at ${url}`,
    evidence: [setting ? settingText(setting) : `${settings.home.file} does not set --${name}`],
    next: [...setSteps(subject, name, [...kept, wanted].join()), startStep(subject, 'restart')],
  };
}

/**
 * Looks in a member's settings for the reason why it is not at `url`, the peer URL that the cluster
 * has for it. Returns undefined if the settings show none.
 */
function wrongListenAddress(
  subject: Subject,
  settings: SettingsFacts,
  { url }: PortFacts,
  facts: Facts,
): Verdict | undefined {
  return movedMember(subject, settings, url, facts) ?? notListening(subject, settings, url, facts);
}

/** Reports a member that runs at a new peer URL, of which the cluster was never told. */
function movedMember(
  subject: Subject,
  settings: SettingsFacts,
  url: string,
  facts: Facts,
): Verdict | undefined {
  const advertised = urlsOf(settings, 'initial-advertise-peer-urls');
  const hasMoved =
    advertised.length > 0 &&
    advertised.every((own) => !isSameUrl(own, url, settings.hosts)) &&
    portsAt(facts, 'peer', advertised).some((port) => isMemberPort(facts, port));
  // Changing the URL in the cluster needs a leader. Without one it is easier to listen at the old
  // address again, unless the machine no longer has that address.
  const isOldAddressGone = settings.hosts[urlParts(url)?.host ?? '']?.isLocal === false;
  if (!hasMoved || !(hasLeader(facts) || isOldAddressGone)) return undefined;
  const written = settingOf(settings, 'initial-advertise-peer-urls');
  const text =
    'That requires quorum. Without it, give the members their old addresses back, or restore a snapshot on all with their new URLs';
  return {
    id: 'peer-url-differs',
    title: `${subject.name} has moved to ${advertised.join()}, but the other members still dial its old peer URL, ${url}`,
    evidence: [
      ...(written ? [settingText(written)] : []),
      'that setting only takes effect when the member first starts',
      ...linkTexts(facts, subject),
    ],
    next: [...updateSteps(subject, advertised, facts), ...(hasLeader(facts) ? [] : [{ text }])],
  };
}

/** Reports a member whose `--listen-peer-urls` do not receive the connections to its peer URL. */
function notListening(
  subject: Subject,
  settings: SettingsFacts,
  url: string,
  facts: Facts,
): Verdict | undefined {
  const listened = listenedUrls(settings, 'peer');
  if (listened === undefined || listened.some((own) => receives(own, url, settings.hosts)))
    return undefined;
  // Behind NAT, a member rightly listens at another address than it advertises. If no other member
  // runs, no failed connection shows that the difference is a fault, so it is not reported.
  const listensAtLoopback = listened.every(isLoopbackUrl);
  const mayBeBehindNat =
    !listensAtLoopback && settings.hosts[urlParts(url)?.host ?? '']?.isLocal !== true;
  const runsAlone = subjectsOf(facts).every(
    (each) => each.name === subject.name || each.condition === 'stopped',
  );
  if (runsAlone && mayBeBehindNat) return undefined;

  const verdict = listenVerdict(subject, settings, 'peer', url);
  // Members are usually set up alike, so others with closed peer ports probably have the same
  // fault.
  const alike = subjectsOf(facts).filter((each) => {
    const ports = portsAt(facts, 'peer', each.peerUrls);
    const isClosed = ports.length > 0 && ports.every(({ state }) => state === 'closed');
    return each.name !== subject.name && !each.settings && each.condition !== 'stopped' && isClosed;
  });
  const names = alike.map(({ name }) => name);
  const more: Step = {
    text: `Check for the same problem on ${listText(names)}, whose peer URLs refuse connections too`,
    optional: true,
  };
  return {
    ...verdict,
    members: [subject.name, ...names],
    evidence: [...verdict.evidence, ...linkTexts(facts, subject)],
    next: [...verdict.next, ...(names.length > 0 ? [more] : [])],
  };
}

/** Reports what the doctor found at a member's peer URL in place of the member. */
function blockedPeerPort(subject: Subject, port: PortFacts, facts: Facts): readonly Verdict[] {
  const obstacle = obstacleAt(port, subject.name);
  if (obstacle === undefined || !isBlockedForMembersToo(subject, port, facts)) return [];
  const withSettings: Step = {
    text: 'To find the line to change, run the doctor on its machine with its settings',
    command: fileCommand(['doctor', '--settings=FILE']),
    optional: true,
  };
  return [
    {
      id: 'peer-unreachable',
      title: `${subject.name} is running, but the other members cannot reach it: ${obstacle.problem}`,
      evidence: linkTexts(facts, subject),
      next: [{ text: obstacle.remedy }, ...(subject.settings ? [] : [withSettings])],
    },
  ];
}

/**
 * Whether the other members fail to reach a peer port as the doctor does. A firewall often lets
 * only members through, so the doctor's own failure proves nothing.
 */
function isBlockedForMembersToo(subject: Subject, port: PortFacts, facts: Facts): boolean {
  const others = subjectsOf(facts).filter(
    (each) => each.name !== subject.name && each.condition !== 'stopped',
  );
  // If the port of a well-connected member looks the same from here, the fault is on the way from
  // this machine. That does not apply to a port that has answered as a client port.
  const isDoctorBlocked = others.some((each) => {
    const looksSame = portsAt(facts, 'peer', each.peerUrls).some(
      ({ state }) => state === port.state,
    );
    return looksSame && !isCutOff(facts, each);
  });
  if (isDoctorBlocked && !port.isClientPort) return false;
  const lacksLinks = serversWithoutLink(facts, subject).length > 0;
  if (subject.condition !== 'waiting') return lacksLinks;
  // The member has no leader although others run. That is evidence enough that they cannot reach
  // it, unless their metrics show that they are connected to it.
  const isConnected = !lacksLinks && others.some(({ server }) => server?.metrics);
  return others.length > 0 && !isConnected;
}

/** Says what is in the way at a peer port; undefined if the port's state shows no obstacle. */
function obstacleAt(
  { url, state, detail, isClientPort }: PortFacts,
  name: string,
): { readonly problem: string; readonly remedy: string } | undefined {
  if (isClientPort) {
    const remedy = 'Correct the peer URL with `etcdkit member update`';
    return { problem: `${url} is a client port`, remedy };
  }
  const { host = url, port } = urlParts(url) ?? {};
  const listen = `Make ${name} listen there (--listen-peer-urls), and open port ${port} in firewalls between the members`;
  switch (state) {
    case 'closed':
      return { problem: `nothing listens at ${url}, or a firewall refuses it`, remedy: listen };
    case 'unreachable':
      return {
        problem: `connections to ${url} time out or find no route`,
        remedy: `Check that ${host} is the address of ${name}, that no firewall blocks its port ${port} for the other members, and that its machine is not overloaded`,
      };
    case 'unresolved':
      return {
        problem: `the name ${host} does not resolve`,
        remedy: `Make sure that ${host} resolves on all members' machines, through DNS or /etc/hosts`,
      };
    case 'foreign':
      return { problem: `another program answers at ${url}, as ${detail}`, remedy: listen };
    default:
      return undefined;
  }
}

/** Reports a running member that does not listen at the client URL that it advertises. */
export const wrongClientAddress: SubjectRule = (subject, facts) => {
  const { settings, condition } = subject;
  const listened = settings && listenedUrls(settings, 'client');
  if (!settings?.isOfThisMachine || listened === undefined || condition === 'stopped') return [];
  const advertised = urlsOf(settings, 'advertise-client-urls');
  const isLost = (url: string) =>
    settings.hosts[urlParts(url)?.host ?? '']?.isLocal === true &&
    !listened.some((own) => receives(own, url, settings.hosts)) &&
    portsAt(facts, 'client', [url]).every(({ state }) => state === 'closed');
  const [url] = advertised;
  return url !== undefined && advertised.every(isLost)
    ? [listenVerdict(subject, settings, 'client', url)]
    : [];
};
