import { clusterCommand, serverName } from '../advice.js';
import type { Facts, PortFacts } from '../facts.js';
import { knownMembers } from '../member-settings.js';
import { initialCluster, settingOf, settingText, urlsOf } from '../settings.js';
import { setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import {
  hasLeader,
  isMemberPort,
  listText,
  portsAt,
  type Subject,
  type SubjectRule,
  serversWithoutLink,
  subjectsOf,
} from '../subjects.js';
import { isSameUrl, receives, urlParts, urlText } from '../urls.js';
import type { Step, Verdict } from '../verdict.js';

const DEFAULT_LISTEN_URLS = { peer: 'http://localhost:2380', client: 'http://localhost:2379' };

/** Whether a member runs, and is not in touch with all others that run. */
export function isCutOff(facts: Facts, subject: Subject): boolean {
  const { condition, settings } = subject;
  const size = knownMembers(facts).length || initialCluster(settings).length;
  if (condition === 'stopped' || size < 2) return false;
  return condition !== 'serving' || serversWithoutLink(facts, subject).length > 0;
}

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
  const misplaced = settings?.isOfThisMachine && elsewhere(subject, settings, port, facts);
  return misplaced ? [misplaced] : unreachable(subject, port, facts);
};

function hasOtherScheme({ url, isTls }: PortFacts): boolean {
  return isTls !== undefined && isTls !== /^(https|unixs):/.test(url);
}

function updateSteps(subject: Subject, urls: readonly string[], facts: Facts): readonly Step[] {
  const words = ['member', 'update', subject.member?.id ?? 'ID', `--peer-urls=${urls.join()}`];
  const others = facts.servers.filter(
    ({ status, memberId }) => status?.leaderId && memberId !== subject.member?.id,
  );
  const command = clusterCommand(facts, words, others.length > 0 ? others : undefined);
  return [{ text: `Tell the cluster the new URL of ${subject.name}`, command }];
}

function otherScheme(subject: Subject, { url, isTls }: PortFacts, facts: Facts): Verdict {
  const { name, settings } = subject;
  const withScheme = (text: string, scheme: string) => text.replace(/\bhttps?:/g, `${scheme}:`);
  const listened = settingOf(settings, 'listen-peer-urls');
  const expected = isTls ? 'http' : 'https';
  const back = [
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
  // The others can only dial it with TLS if they have certificates themselves.
  const othersUseTls = knownMembers(facts).some(({ peerUrls }) =>
    peerUrls.some((each) => each.startsWith('https:')),
  );
  const mayUpdate = isTls && othersUseTls && hasLeader(facts);
  return {
    id: 'scheme-differs',
    title: `${name} ${isTls ? 'speaks TLS (https)' : 'speaks plain HTTP without TLS'} at its peer port, but the other members dial ${url}`,
    evidence: [...(listened ? [settingText(listened)] : []), ...linkTexts(facts, subject)],
    next: mayUpdate ? updateSteps(subject, [withScheme(url, 'https')], facts) : back,
  };
}

function listenedUrls(
  settings: SettingsFacts,
  side: 'peer' | 'client',
): readonly string[] | undefined {
  const setting = settingOf(settings, `listen-${side}-urls`);
  if (setting === undefined) return [DEFAULT_LISTEN_URLS[side]];
  return setting.value === undefined ? undefined : urlsOf(settings, setting.name);
}

/** Returns the URL at which a member must listen to get the connections to `url`. */
function listenUrlFor(url: string, { hosts }: SettingsFacts): string {
  const parts = urlParts(url);
  if (parts === undefined) return url;
  const { isLocal = /^127\./.test(parts.host), addresses = [parts.host] } = hosts[parts.host] ?? {};
  return urlText({ ...parts, host: (isLocal && addresses[0]) || '0.0.0.0' });
}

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
  // Clients on the machine may rely on the present addresses.
  const kept =
    side === 'client' && setting ? listened.filter((each) => !receives(wanted, each, {})) : [];
  return {
    id: 'not-listening',
    title: `${subject.name} listens at ${listened.join(', ')}, but ${side === 'peer' ? 'the other members' : 'clients'} expect it at ${url}`,
    evidence: [setting ? settingText(setting) : `${settings.home.file} does not set --${name}`],
    next: [...setSteps(subject, name, [...kept, wanted].join()), startStep(subject, 'restart')],
  };
}

function elsewhere(
  subject: Subject,
  settings: SettingsFacts,
  { url }: PortFacts,
  facts: Facts,
): Verdict | undefined {
  const listened = listenedUrls(settings, 'peer');
  const isReceived = (each: string) =>
    listened?.some((own) => receives(own, each, settings.hosts)) ?? true;
  const advertised = urlsOf(settings, 'initial-advertise-peer-urls');
  const hasMoved =
    advertised.length > 0 &&
    advertised.every((own) => !isSameUrl(own, url, settings.hosts)) &&
    portsAt(facts, 'peer', advertised).some((port) => isMemberPort(facts, port));
  if (
    hasMoved &&
    (hasLeader(facts) || settings.hosts[urlParts(url)?.host ?? '']?.isLocal === false)
  ) {
    const written = settingOf(settings, 'initial-advertise-peer-urls');
    const text = `That needs a majority. If it has none, give the members their old addresses back, or restore a snapshot on all with their new URLs`;
    return {
      id: 'peer-url-differs',
      title: `${subject.name} has moved to ${advertised.join()}, but the other members still dial its old peer URL, ${url}`,
      evidence: [
        ...(written ? [settingText(written)] : []),
        'that setting counts only at the first start',
        ...linkTexts(facts, subject),
      ],
      next: [...updateSteps(subject, advertised, facts), ...(hasLeader(facts) ? [] : [{ text }])],
    };
  }
  if (isReceived(url)) return undefined;
  // Behind NAT the two addresses differ by design, and with nobody to connect, nothing shows more.
  const isLoopback = listened?.every((own) =>
    /^(127\.|localhost$|::1$)/.test(urlParts(own)?.host ?? ''),
  );
  const isAlone = subjectsOf(facts).every(
    (each) => each.name === subject.name || each.condition === 'stopped',
  );
  if (isAlone && !isLoopback && settings.hosts[urlParts(url)?.host ?? '']?.isLocal !== true)
    return undefined;
  const verdict = listenVerdict(subject, settings, 'peer', url);
  const alike = subjectsOf(facts).filter((each) => {
    const ports = portsAt(facts, 'peer', each.peerUrls);
    const isClosed = ports.length > 0 && ports.every(({ state }) => state === 'closed');
    return each.name !== subject.name && !each.settings && each.condition !== 'stopped' && isClosed;
  });
  const names = alike.map(({ name }) => name);
  const more: Step = {
    text: `Look for the same on ${listText(names)}, whose peer URLs refuse connections too`,
    optional: true,
  };
  return {
    ...verdict,
    members: [subject.name, ...names],
    evidence: [...verdict.evidence, ...linkTexts(facts, subject)],
    next: [...verdict.next, ...(names.length > 0 ? [more] : [])],
  };
}

function unreachable(subject: Subject, port: PortFacts, facts: Facts): readonly Verdict[] {
  const { name, condition } = subject;
  const { url, state, detail, isClientPort } = port;
  const others = subjectsOf(facts).filter(
    (each) => each.name !== name && each.condition !== 'stopped',
  );
  // If a member that the others reach looks the same from here, the view from here says nothing.
  const isViewBlocked = others.some((each) => {
    const looksSame = portsAt(facts, 'peer', each.peerUrls).some((other) => other.state === state);
    return looksSame && !isCutOff(facts, each);
  });
  const isConfirmed =
    condition === 'waiting' ? others.length > 0 : serversWithoutLink(facts, subject).length > 0;
  const isReached =
    condition === 'waiting' &&
    serversWithoutLink(facts, subject).length === 0 &&
    others.some(({ server }) => server?.metrics);
  if (!isConfirmed || isReached || (isViewBlocked && !isClientPort)) return [];
  const { host = url, port: number } = urlParts(url) ?? {};
  const listen = `Let ${name} listen there (--listen-peer-urls), and open the port ${number} in firewalls between the members`;
  const [problem, text] = isClientPort
    ? [`${url} is a client port`, 'Correct the peer URL with `etcdkit member update`']
    : state === 'closed'
      ? [`nothing listens at ${url}, or a firewall refuses it`, listen]
      : state === 'unreachable'
        ? [
            `packets to ${url} are dropped, as by a firewall`,
            `Open the port ${number} of ${host} for the other members`,
          ]
        : state === 'unresolved'
          ? [
              `the name ${host} does not resolve`,
              `Let ${host} resolve on all members' machines, by DNS or /etc/hosts`,
            ]
          : state === 'foreign'
            ? [`another program answers at ${url}, as ${detail}`, listen]
            : [];
  if (problem === undefined || text === undefined) return [];
  return [
    {
      id: 'peer-unreachable',
      title: `${name} runs, but the other members cannot reach it: ${problem}`,
      evidence: linkTexts(facts, subject),
      next: [
        { text },
        ...(subject.settings
          ? []
          : [
              {
                text: `With its settings, on its machine, the doctor names the line to change`,
                command: 'etcdkit doctor --settings=FILE',
                optional: true as const,
              },
            ]),
      ],
    },
  ];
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
