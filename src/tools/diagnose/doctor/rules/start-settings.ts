import { knownMembers } from '../member-settings.js';
import {
  initialCluster,
  isOn,
  placeText,
  settingOf,
  settingText,
  textOf,
  urlsOf,
} from '../settings.js';
import { removeStep, setSteps, startStep } from '../settings-advice.js';
import type { Refusal, Setting, SettingsFacts } from '../start-facts.js';
import { othersText, type Subject, type SubjectRule } from '../subjects.js';
import { isSameUrl, isWildcard, urlParts, urlText } from '../urls.js';
import type { Step, Verdict } from '../verdict.js';

/** etcd wants an election timeout of 5 heartbeats at least, and its defaults have 10. */
const HEARTBEATS_PER_ELECTION = 10;
const DEFAULT_HEARTBEAT_MILLIS = 100;

/** Reports settings with which the program of a member ends before it opens a file or a port. */
export const refusedSettings: SubjectRule = (subject, facts) => {
  const { name, settings, condition } = subject;
  // A member that runs has started with other settings than these.
  if (settings === undefined || condition !== 'stopped') return [];
  const { refusals, image } = settings;
  if (refusals.length === 0) return [];
  const [first] = refusals as [Refusal];
  const unknown = refusals.flatMap((each) => (each.kind === 'unknown-flag' ? each.setting : []));
  const problem = unknown.length > 1 ? lacksText(settings, unknown) : refusalText(settings, first);
  const places = refusals.flatMap((refusal) => {
    const { setting } = refusal;
    if (refusal.kind === 'unknown-flag')
      return `${placeText(refusal.setting)}: ${setting?.spelling}`;
    const problem = refusal === first ? [] : [refusalText(settings, refusal)];
    return [...problem, setting === undefined ? `in ${settings.home.file}` : settingText(setting)];
  });
  return [
    {
      id: unknown.length > 0 ? 'flag-unknown' : 'settings-invalid',
      title: `${name} cannot start: ${problem}`,
      evidence: [
        ...places,
        ...(image && unknown.length > 0 ? [`the image is ${image.name}`] : []),
        ...othersText(facts, subject),
      ],
      next: [...remedies(subject, settings), startStep(subject, 'start')],
    },
  ];
};

export function refusalText(settings: SettingsFacts, refusal: Refusal): string {
  if (refusal.kind === 'invalid') return refusal.text;
  if (refusal.kind === 'unknown-flag') return lacksText(settings, [refusal.setting]);
  const { spelling, name } = refusal.setting;
  return `the variable ${spelling} conflicts with the flag --${name}, and etcd takes only one of them`;
}

function lacksText({ program, version }: SettingsFacts, flags: readonly Setting[]): string {
  const release = version === undefined ? program : `${program} ${version}`;
  return `${release} has no flag ${flags.map(({ spelling }) => spelling).join(', ')}`;
}

function remedies(subject: Subject, settings: SettingsFacts): readonly Step[] {
  const gates = [...urlsOf(settings, 'feature-gates')];
  const steps = settings.refusals.flatMap((refusal): readonly Step[] => {
    if (refusal.kind === 'invalid') return correction(subject, settings, refusal);
    const removal = removeStep(subject, refusal.setting);
    if (refusal.kind === 'shadowed') return [removal];
    const { name = '', value } = refusal.successor ?? {};
    if (name === '' || (name !== 'feature-gates' && settingOf(settings, name))) return [removal];
    if (value === undefined) return [{ ...removal, text: `${removal.text}, and use --${name}` }];
    if (name !== 'feature-gates') return [removal, ...setSteps(subject, name, value)];
    gates.push(value);
    return [removal];
  });
  const keep = gates.length === 0 ? [] : setSteps(subject, 'feature-gates', gates.join());
  return [...steps, ...keep.map((step) => ({ ...step, text: `${step.text}, to keep its effect` }))];
}

function correction(
  subject: Subject,
  settings: SettingsFacts,
  { text, setting }: Extract<Refusal, { kind: 'invalid' }>,
): readonly Step[] {
  const set = (name: string, value: string) => setSteps(subject, name, value);
  const { name = '', value = '' } = setting ?? {};
  if (text.includes('--advertise-client-urls is required')) {
    const host = urlParts(subject.peerUrls[0] ?? '')?.host ?? '127.0.0.1';
    const urls = mapHosts(textOf(settings, 'listen-client-urls'), (own) =>
      isWildcard(own) ? host : own,
    );
    return set('advertise-client-urls', subject.member?.clientUrls.join() || urls);
  }
  if (text.includes('should be at least as 5 times')) {
    const heartbeat = Number(textOf(settings, 'heartbeat-interval') ?? DEFAULT_HEARTBEAT_MILLIS);
    return set('election-timeout', String(HEARTBEATS_PER_ELECTION * heartbeat));
  }
  if (text.includes('expected IP in URL for binding')) {
    const addressOf = (host: string) => {
      const { isLocal, addresses = [] } = settings.hosts[host] ?? {};
      return (isLocal && addresses[0]) || '0.0.0.0';
    };
    if (setting !== undefined) return set(name, mapHosts(value, addressOf));
  }
  const converted = withoutUnit(name, value);
  if (converted !== undefined) return set(name, converted);
  const urls = value.split(',').map(urlParts);
  if (name.endsWith('-urls') && urls.some((url) => url?.scheme === '')) {
    const isTls = textOf(settings, name.includes('peer') ? 'peer-cert-file' : 'cert-file');
    const withScheme = (url: string) =>
      url.includes('://') ? url : `http${isTls ? 's' : ''}://${url}`;
    return set(name, value.split(',').map(withScheme).join());
  }
  if (name.endsWith('-urls') && /\/(,|$)/.test(value))
    return set(name, value.replace(/\/(?=,|$)/g, ''));
  if (setting === undefined) return [{ text: `Correct that in ${settings.home.file}` }];
  // Without one of these, a start would succeed as another member, or with other data.
  const isEssential = /^(name|.*-dir|initial-.*|.*-urls|.*-file)$/.test(name);
  if (isEssential || text.includes('not a valid flag')) {
    return [{ text: `In ${placeText(setting)}, correct ${setting.spelling}` }];
  }
  const removal = removeStep(subject, setting);
  return [
    {
      ...removal,
      text: `In ${placeText(setting)}, correct ${setting.spelling}, or remove it to get its default`,
    },
  ];
}

/** Converts `8GB` to bytes, and `1d` to hours, the largest unit that etcd knows. */
function withoutUnit(name: string, value: string): string | undefined {
  const [, size, prefix = ''] = /^(\d+(?:\.\d+)?) ?([kmg])i?b?$/i.exec(value) ?? [];
  if (size !== undefined && name.endsWith('-bytes')) {
    return String(Math.round(Number(size) * 1024 ** ('kmg'.indexOf(prefix.toLowerCase()) + 1)));
  }
  const days = /^(\d+)d$/.exec(value)?.[1];
  return days !== undefined && /-(retention|time)$/.test(name)
    ? `${24 * Number(days)}h`
    : undefined;
}

function mapHosts(urls: string | undefined, change: (host: string) => string): string {
  const changed = (urls ?? '').split(',').map((url) => {
    const parts = urlParts(url);
    return parts === undefined ? url : urlText({ ...parts, host: change(parts.host) });
  });
  return [...new Set(changed)].join();
}

/** Reports a member without data that its own `--initial-cluster` does not describe. */
export const wrongSelf: SubjectRule = (subject, facts) => {
  const { settings, directory, condition, member } = subject;
  const listing = settingOf(settings, 'initial-cluster');
  if (!settings || listing?.value === undefined || condition !== 'stopped') return [];
  if (directory?.isEmpty !== true || settings.refusals.length > 0) return [];
  // The running members decide which side is wrong, in the rule for joining.
  if (member !== undefined && facts.clusterId !== undefined) return [];
  const named = settingOf(settings, 'name');
  const advertised = settingOf(settings, 'initial-advertise-peer-urls');
  // A unit may add flags that a file of variables does not have.
  if ((named ? named.value : settings.form === 'variables' ? undefined : '') === undefined)
    return [];
  const name = named?.value ?? 'default';
  const entries = initialCluster(settings);
  const urls = urlsOf(settings, 'initial-advertise-peer-urls');
  const isAdvertised = (url: string) => urls.some((own) => isSameUrl(own, url, settings.hosts));
  const own = entries.filter((entry) => entry.name === name).map(({ url }) => url);
  const verdict = (problem: string, steps: readonly Step[]): Verdict[] => [
    {
      id: 'settings-invalid',
      title: `${subject.name} cannot start: ${problem}`,
      evidence: [named, advertised, listing].flatMap((each) => (each ? settingText(each) : [])),
      next: [...steps, startStep(subject, 'start')],
    },
  ];
  const twice = entries.find(({ url }, at) => entries.findIndex((each) => each.url === url) < at);
  if (twice !== undefined) {
    const text = `In ${placeText(listing)}, give each member its own peer URL`;
    return verdict(`its --initial-cluster has the URL ${twice.url} twice`, [{ text }]);
  }
  if (own.length === 0) {
    const meant = entries.find(({ url }) => isAdvertised(url))?.name;
    const added = [listing.value, ...urls.map((url) => `${name}=${url}`)].join();
    return verdict(
      `its --initial-cluster does not have its --name, ${name}`,
      meant ? setSteps(subject, 'name', meant) : setSteps(subject, 'initial-cluster', added),
    );
  }
  const isUnknown = advertised ? advertised.value === undefined : settings.form === 'variables';
  const isJoining = textOf(settings, 'initial-cluster-state') === 'existing';
  if (isUnknown || isJoining || (own.length === urls.length && own.every(isAdvertised))) return [];
  const listened = urlsOf(settings, 'listen-peer-urls');
  const isListenedAt = (url: string) =>
    listened.some((each) => isSameUrl(each, url, settings.hosts));
  const corrected = [
    ...entries.filter((entry) => entry.name !== name).map((entry) => `${entry.name}=${entry.url}`),
    ...urls.map((url) => `${name}=${url}`),
  ];
  return verdict(
    `its --initial-cluster and its --initial-advertise-peer-urls differ in its URL`,
    urls.some(isListenedAt) && !own.some(isListenedAt)
      ? setSteps(subject, 'initial-cluster', corrected.join())
      : setSteps(subject, 'initial-advertise-peer-urls', own.join()),
  );
};

/** Reports `--force-new-cluster` that was left in after a recovery. */
export const leftForce: SubjectRule = (subject, facts) => {
  const { name, settings, member } = subject;
  const setting = settingOf(settings, 'force-new-cluster');
  if (!setting || !isOn(settings, setting.name) || facts.clusterId === undefined) return [];
  const others = knownMembers(facts).filter(
    (each) => each !== member && each.clientUrls.length > 0,
  );
  if (others.length === 0 || subject.condition !== 'serving') return [];
  return [
    {
      id: 'settings-invalid',
      title: `At its next start, ${name} leaves the cluster and forms one of its own`,
      evidence: [settingText(setting)],
      next: [removeStep(subject, setting)],
    },
  ];
};
