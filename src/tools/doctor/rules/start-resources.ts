/**
 * The doctor's rules for what a member needs at its start and cannot get: files that are missing,
 * invalid or closed to its user, and addresses that its machine lacks or another program has taken.
 */

import { dirname } from 'node:path';
import { commandLine } from '../advice.js';
import type { Facts, PortFacts } from '../facts.js';
import { answering } from '../member-state.js';
import { procedure } from '../procedure.js';
import { fileOf, isOn, LISTEN_SETTINGS, settingOf, settingText, urlsOf } from '../settings.js';
import { editPlace, setSteps, startStep } from '../settings-advice.js';
import type { NamedFile, SettingsFacts } from '../start-facts.js';
import { othersText, portsAt, type Subject, type SubjectRule } from '../subjects.js';
import { isWildcard, urlParts, urlText } from '../urls.js';
import { type Advice, type DraftVerdict, OBSERVED, type Step } from '../verdict.js';

const ACCEPTING: readonly PortFacts['state'][] = ['silent', 'open', 'foreign', 'etcd'];

/** Whether a file keeps a member from starting or from making connections. */
export function isUnusable({ setting, fault }: NamedFile): boolean {
  // For a directory only a missing permission counts. etcd creates a missing directory, and
  // `unused-directories.ts` reports one that is in no volume of the pod.
  return setting.endsWith('-dir') ? fault === 'denied' : fault !== undefined;
}

export function fileProblem({ setting, path, fault, obstacle, reason }: NamedFile): string {
  const file = `${path} (--${setting})`;
  if (fault === 'missing') return `${file} does not exist`;
  if (fault === 'unmounted')
    return `${file} is not in any volume of the pod, so etcd does not see it`;
  if (fault === 'invalid') return `${file} cannot be used: ${reason}`;
  const verb = setting.endsWith('-dir') ? 'write to' : 'read';
  return `its user has no permission to ${verb} ${file}${obstacle === path ? '' : `, because of ${obstacle}`}`;
}

/** Reports certificates, keys and directories that a member cannot use. */
export const unusableFiles: SubjectRule = (subject, facts) => {
  const { name, settings, condition } = subject;
  if (settings === undefined || condition === 'serving') return [];
  const files = settings.files.filter(isUnusable);
  const [first] = files;
  if (first === undefined)
    return condition === 'stopped' ? missingCertificate(subject, settings) : [];
  const isStopped = condition === 'stopped';
  const user = files.some(({ fault }) => fault === 'denied') ? settings.account?.uid : undefined;
  return [
    {
      id: 'file-unusable',
      title: `${name} cannot ${isStopped ? 'start' : 'make TLS connections'}: ${fileProblem(first)}`,
      evidence: [
        ...files.slice(1).map(fileProblem),
        ...files.flatMap(({ setting }) => settingOf(settings, setting) ?? []).map(settingText),
        ...(user === undefined ? [] : [`${name} runs as the user ${user}`]),
        ...othersText(facts, subject),
      ],
      next: [
        ...files.map((file) => fileRemedy(subject, settings, file)),
        startStep(subject, isStopped ? 'start' : 'restart'),
      ],
    },
  ];
};

function fileRemedy(subject: Subject, settings: SettingsFacts, file: NamedFile): Step {
  const { setting, path, fault } = file;
  if (fault === 'unmounted') {
    return {
      text: `In ${settings.file}, mount ${dirname(path)} with a hostPath volume, or correct --${setting}`,
    };
  }
  if (fault !== 'denied') return replacementStep(subject, settings, file);
  const { uid, gids = [] } = settings.account ?? {};
  return permissionStep([uid, ...gids.slice(0, 1)].join(':'), file);
}

/** Returns the step that gives the member's user access to a file or directory. */
export function permissionStep(owner: string, file: NamedFile): Step {
  const { setting, path, obstacle = path } = file;
  const isDirectory = setting.endsWith('-dir');
  const isObstacleAbove = path.startsWith(`${obstacle}/`);
  if (isDirectory && !isObstacleAbove) {
    return {
      text: 'Make that user the owner of the directory',
      command: commandLine(['chown', '-R', owner, path]),
    };
  }
  if (isDirectory && obstacle === dirname(path)) {
    const command = [
      ['mkdir', '-p', path],
      ['chown', '-R', owner, path],
      ['chmod', 'o+x', obstacle],
    ];
    return {
      text: 'Make that user the owner of the directory, with access to the path above it',
      command: command.map(commandLine).join(' && '),
    };
  }
  if (obstacle === path) {
    return {
      text: 'Make that user the owner of the file',
      command: `${commandLine(['chown', owner, path])} && ${commandLine(['chmod', 'u+r', path])}`,
    };
  }
  return {
    text: 'Allow that user to traverse the directory',
    command: commandLine(['chmod', 'o+x', obstacle]),
  };
}

/** Returns the step for a certificate, key or revocation list that is missing or invalid. */
function replacementStep(subject: Subject, settings: SettingsFacts, file: NamedFile): Step {
  const { setting, path } = file;
  const written = settingOf(settings, setting);
  const place = editPlace(subject, written);
  const restore = `Put the right file at ${path}, or correct its path in ${place}`;
  if (/(ca|crl)-file$/.test(setting)) return { text: `${restore}. The other members have a copy` };
  // For example `peer-` for `peer-key-file`.
  const prefix = setting.replace(/(cert|key)-file$/, '');
  const certificate = fileOf(settings, `${prefix}cert-file`);
  const key = fileOf(settings, `${prefix}key-file`);
  const authorities = fileOf(settings, `${prefix}trusted-ca-file`);
  const urls = prefix.startsWith('peer') ? subject.peerUrls : subject.clientUrls;
  const issuer = (certificate?.certificates?.[0] ?? authorities?.certificates?.[0])?.issuer;
  return {
    text: `${restore}. If it is lost, have a new certificate and key issued`,
    member: subject.name,
    certificate: { file: certificate?.path, key_file: key?.path, issuer, hosts: hostsIn(urls) },
  };
}

/** Returns the hosts of these URLs, each once, without wildcards such as 0.0.0.0. */
export function hostsIn(urls: readonly string[]): readonly string[] {
  const hosts = urls.flatMap((url) => urlParts(url)?.host ?? []);
  return [...new Set(hosts)].filter((host) => !isWildcard(host));
}

/** Reports a member that is to listen at an `https://` URL, but has no certificate or key set. */
function missingCertificate(subject: Subject, settings: SettingsFacts): readonly DraftVerdict[] {
  // If the user gave only a file of variables, a systemd unit that the doctor has not seen may add
  // the missing flags. Assume that it does if the member's log was read and shows no trouble.
  if (settings.form === 'variables' && subject.log?.events.length === 0) return [];
  if (settings.gaps?.length || settings.misreadings?.length) return [];
  return (['peer', 'client'] as const).flatMap((side): DraftVerdict[] => {
    const prefix = side === 'peer' ? 'peer-' : '';
    const listened = settingOf(settings, `listen-${side}-urls`);
    const lacking = ['cert-file', 'key-file']
      .map((name) => prefix + name)
      .filter((name) => {
        return (settingOf(settings, name) ?? { value: '' }).value === '';
      });
    if (!listened?.value?.includes('https://') || lacking.length === 0) return [];
    if (isOn(settings, `${prefix}auto-tls`)) return [];
    const flags = lacking.map((name) => `--${name}`).join(' and ');
    const expected = side === 'peer' ? subject.member?.peerUrls : subject.member?.clientUrls;
    const isPlain = expected?.length && expected.every((url) => url.startsWith('http://'));
    const advertised = side === 'peer' ? 'initial-advertise-peer-urls' : 'advertise-client-urls';
    const plain = [listened.name, advertised].flatMap((name) => {
      const urls = urlsOf(settings, name).join();
      return urls === '' ? [] : setSteps(subject, name, urls.replaceAll('https://', 'http://'));
    });
    const text = `In ${editPlace(subject)}, set ${flags}`;
    const instead = `Only if ${subject.name} should continue without TLS, as it has run so far, take these steps instead`;
    const alternative = [{ text: instead }, ...plain].map(
      (step): Step => ({ ...step, optional: true }),
    );
    const next = [{ text }, ...(isPlain ? alternative : [])];
    return [
      {
        id: 'settings-invalid',
        title: `${subject.name} cannot start: it is configured for TLS, but has no certificate and key (${flags})`,
        evidence: [settingText(listened)],
        next: [...next, startStep(subject, 'start')],
      },
    ];
  });
}

/** Reports the addresses at which a stopped member cannot listen. */
export const unusablePorts: SubjectRule = (subject, facts) => {
  if (subject.condition !== 'stopped') return [];
  return [...foreignAddresses(subject, facts), ...takenPorts(subject, facts)];
};

/** Reports a member that is to listen at an IP address that its machine does not have. */
function foreignAddresses(subject: Subject, facts: Facts): readonly DraftVerdict[] {
  const { name, settings } = subject;
  if (settings?.isOfThisMachine !== true) return [];
  const isForeign = (url: string) => {
    const { host = '' } = urlParts(url) ?? {};
    return settings.hosts[host]?.isLocal === false && settings.hosts[host].addresses.includes(host);
  };
  const wrong = LISTEN_SETTINGS.filter((setting) => urlsOf(settings, setting).some(isForeign));
  const [host] = hostsIn(wrong.flatMap((setting) => urlsOf(settings, setting).filter(isForeign)));
  if (host === undefined) return [];
  const own = hostsIn([...urlsOf(settings, 'initial-advertise-peer-urls'), ...subject.peerUrls])
    .map((each) => settings.hosts[each])
    .find((each) => each?.isLocal)?.addresses[0];
  const steps = wrong.flatMap((setting) => {
    const urls = urlsOf(settings, setting);
    const corrected = urls.map((url) => {
      const parts = urlParts(url);
      return parts && isForeign(url) ? urlText({ ...parts, host: own ?? '0.0.0.0' }) : url;
    });
    // A server cannot listen at 0.0.0.0 and at another address with the same port. So if the
    // correction is 0.0.0.0, drop the other URLs.
    const kept = own ? corrected : corrected.filter((url) => url.includes('//0.0.0.0:'));
    return setSteps(subject, setting, [...new Set(kept)].join());
  });
  const moved: Step = {
    text: `If the machine has a new address, also put that into the advertised URLs. The doctor then prints the command that tells the other members`,
    optional: true,
  };
  return [
    {
      id: 'address-not-local',
      title: `${name} cannot start: it is configured to listen on ${host}, which is not an address of this machine`,
      evidence: [
        ...wrong.flatMap((setting) => settingOf(settings, setting) ?? []).map(settingText),
        ...othersText(facts, subject),
      ],
      next: [...steps, ...(own ? [] : [moved]), startStep(subject, 'start')],
    },
  ];
}

/** Reports a stopped member at whose port something else accepts connections. */
function takenPorts(subject: Subject, facts: Facts): readonly DraftVerdict[] {
  const { name, settings } = subject;
  const listened = LISTEN_SETTINGS.flatMap((each) =>
    settings?.isOfThisMachine ? urlsOf(settings, each) : [],
  );
  const at = (urls: readonly string[]) =>
    (['peer', 'client', 'metrics'] as const).flatMap((role) => portsAt(facts, role, urls));
  // At an address from the member's own --listen-*-urls, any listener is in the way. Without
  // settings, only the advertised URLs are known, and there a proxy may rightly accept connections
  // for the stopped member. So only what is clearly another program counts there.
  const isTaken = ({ state, process }: PortFacts) =>
    listened.length > 0
      ? ACCEPTING.includes(state)
      : state === 'foreign' ||
        (state === 'silent' &&
          subject.directory !== undefined &&
          !/etcd|node|k3s|rke2/.test(process?.name ?? 'etcd'));
  const taken = at(
    listened.length > 0 ? listened : [...subject.peerUrls, ...subject.clientUrls],
  ).filter(isTaken);
  const [port] = taken;
  if (port === undefined) return [];
  const { url, state, detail, process, version } = port;
  const number = urlParts(url)?.port ?? url;
  const other =
    state === 'etcd' ? `another etcd (${version ?? 'with metrics'})` : 'another program';
  const setting = LISTEN_SETTINGS.find((each) => urlsOf(settings, each).includes(url));
  const written = setting && settingOf(settings, setting);
  const isMember = answering(facts).some(({ endpoint }) => urlParts(endpoint)?.port === number);
  const stop: Advice = process
    ? procedure(
        ['kill'],
        [{ text: `Stop ${process.name}, or give it another port`, command: `kill ${process.id}` }],
      )
    : {
        text: 'Stop that program, or give it another port. To identify it, run this on that machine',
        command: commandLine(['ss', '-ltnp', `sport = :${number}`]),
      };
  const move: Step = { text: `Unless you plan to stop that server, give ${name} other ports` };
  return [
    {
      id: 'port-in-use',
      premises: [OBSERVED],
      title: `${name} cannot start: its port ${number} is in use by ${other}`,
      evidence: [
        ...(process ? [`${process.name} (process ${process.id}) listens at ${url}`] : []),
        ...(state === 'foreign' ? [`${url} answers as ${detail}`] : []),
        ...(written ? [settingText(written)] : []),
        ...othersText(facts, subject),
      ],
      next: [state === 'etcd' && isMember ? move : stop, startStep(subject, 'start')],
    },
  ];
}
