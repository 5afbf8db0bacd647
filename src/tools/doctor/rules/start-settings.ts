/**
 * The doctor's rules for mistakes in a member's settings: flags that its release lacks, invalid
 * values, and an `--initial-cluster` that contradicts its own name or URL. Where the right value can
 * be worked out, the advice names it.
 */

import { listText } from '../../../base/list-text.js';
import { initialCluster, placeText, settingOf, settingText, textOf, urlsOf } from '../settings.js';
import { editPlace, removeStep, setSteps, startStep } from '../settings-advice.js';
import type { Refusal, Setting, SettingsFacts } from '../start-facts.js';
import { othersText, type Subject, type SubjectRule } from '../subjects.js';
import { isSameUrl, isWildcard, urlParts, urlText } from '../urls.js';
import type { Step } from '../verdict.js';

/**
 * The election timeout that is proposed, as a multiple of the heartbeat interval. etcd demands at
 * least 5, and its defaults have 10.
 */
const HEARTBEATS_PER_ELECTION = 10;
const DEFAULT_HEARTBEAT_MILLIS = 100;
const MAX_MISREADINGS = 10;

export const SAME_LIST =
  'Give the same list to all members before you start any: with different lists, each bootstraps a cluster of its own';

/** Reports settings for which etcd exits at once, before it opens any file or port. */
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

/** Reports lines that systemd or the kubelet takes otherwise than they were meant. */
export const misreadSettings: SubjectRule = (subject) => {
  const { name, settings, condition } = subject;
  const misreadings = settings?.misreadings?.slice(0, MAX_MISREADINGS) ?? [];
  const [first] = misreadings;
  if (first === undefined || condition === 'serving') return [];
  return [
    {
      id: 'settings-invalid',
      // The member may start all the same, so its server log may still name another cause.
      members: subject.log === undefined ? [name] : [],
      title: `${name} does not get the intended settings: ${first.problem}`,
      evidence: misreadings.map((each) =>
        each.problem === first.problem ? placeText(each) : `${placeText(each)}: ${each.problem}`,
      ),
      next: [
        ...misreadings.map((each) => ({ text: `In ${editPlace(subject, each)}, ${each.remedy}` })),
        startStep(subject, condition === 'stopped' ? 'start' : 'restart'),
      ],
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
  const spellings = flags.map(({ spelling }) => spelling);
  return `${release} has no flag ${listText(spellings, 'or')}`;
}

/**
 * Returns the steps that correct all refused settings. Several retired flags may have become
 * feature gates, and these are collected into one value of `--feature-gates`.
 */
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

/**
 * Returns the steps that correct an invalid setting: to a definite value, if one can be derived.
 */
function correction(
  subject: Subject,
  settings: SettingsFacts,
  { text, setting, isRedundant, expected }: Extract<Refusal, { kind: 'invalid' }>,
): readonly Step[] {
  if (isRedundant && setting !== undefined) return [removeStep(subject, setting)];
  const derived = settingForMessage(subject, settings, text);
  if (derived !== undefined) return setSteps(subject, derived.name, derived.value);
  if (setting === undefined) return [{ text: `Correct that in ${editPlace(subject)}` }];
  const value = intendedValue(settings, setting, text);
  if (value !== undefined) return setSteps(subject, setting.name, value);

  const place = editPlace(subject, setting);
  if (expected !== undefined)
    return [{ text: `In ${place}, write the value of ${setting.spelling} as ${expected}` }];
  const correct = `In ${place}, correct ${setting.spelling}`;
  // Do not offer to remove a setting that names the member, its files or its addresses. The start
  // would then succeed with the default, but as another member or with other data.
  const isEssential = /^(name|.*-dir|initial-.*|.*-urls|.*-file)$/.test(setting.name);
  if (isEssential || text.includes('not a valid flag')) return [{ text: correct }];
  return [{ ...removeStep(subject, setting), text: `${correct}, or remove it to get its default` }];
}

/** For etcd's errors about two settings that must fit together, derives one from the other. */
function settingForMessage(
  subject: Subject,
  settings: SettingsFacts,
  message: string,
): { readonly name: string; readonly value: string } | undefined {
  if (message.includes('--advertise-client-urls is required')) {
    const host = urlParts(subject.peerUrls[0] ?? '')?.host ?? '127.0.0.1';
    const urls = mapHosts(textOf(settings, 'listen-client-urls'), (own) =>
      isWildcard(own) ? host : own,
    );
    return { name: 'advertise-client-urls', value: subject.member?.clientUrls.join() || urls };
  }
  if (message.includes('should be at least as 5 times')) {
    const heartbeat = Number(textOf(settings, 'heartbeat-interval') ?? DEFAULT_HEARTBEAT_MILLIS);
    return { name: 'election-timeout', value: String(HEARTBEATS_PER_ELECTION * heartbeat) };
  }
  return undefined;
}

/**
 * Returns what an invalid value was meant to be, for the common mistakes: a host name where etcd
 * needs an IP address, a unit that etcd does not know, and URLs without a scheme or with a slash at
 * the end.
 */
function intendedValue(
  settings: SettingsFacts,
  { name, value = '' }: Setting,
  message: string,
): string | undefined {
  if (message.includes('expected IP in URL for binding')) {
    return mapHosts(value, (host) => {
      const { isLocal, addresses = [] } = settings.hosts[host] ?? {};
      return (isLocal && addresses[0]) || '0.0.0.0';
    });
  }
  const converted = withoutUnit(name, value);
  if (converted !== undefined) return converted;
  if (!name.endsWith('-urls')) return undefined;
  const urls = value.split(',');
  if (urls.some((url) => urlParts(url)?.scheme === '')) {
    const isTls = textOf(settings, name.includes('peer') ? 'peer-cert-file' : 'cert-file');
    const scheme = isTls ? 'https' : 'http';
    return urls.map((url) => (url.includes('://') ? url : `${scheme}://${url}`)).join();
  }
  return /\/(,|$)/.test(value) ? value.replace(/\/(?=,|$)/g, '') : undefined;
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

/**
 * Reports a member whose `--initial-cluster` contradicts its own `--name` or its own peer URL. etcd
 * checks that only at a first start, so the rule applies only to a member without data.
 */
export const wrongSelf: SubjectRule = (subject, facts) => {
  const { settings, directory, condition, member } = subject;
  const listing = settingOf(settings, 'initial-cluster');
  if (!settings || listing?.value === undefined || condition !== 'stopped') return [];
  if (directory?.isEmpty !== true || settings.refusals.length > 0) return [];
  // If a running cluster lists the member, `joining.ts` compares the settings with that list, which
  // also shows which of the two settings is wrong.
  if (member !== undefined && facts.clusterId !== undefined) return [];
  if (isValueUnknown(settings, 'name')) return [];
  const fault =
    duplicateUrl(settings, listing) ??
    nameNotListed(subject, settings, listing) ??
    ownUrlDiffers(subject, settings);
  if (fault === undefined) return [];
  return [
    {
      id: 'settings-invalid',
      title: `${subject.name} cannot start: ${fault.problem}`,
      evidence: ['name', 'initial-advertise-peer-urls', 'initial-cluster']
        .flatMap((name) => settingOf(settings, name) ?? [])
        .map(settingText),
      next: [...fault.steps, startStep(subject, 'start')],
    },
  ];
};

interface Fault {
  readonly problem: string;
  readonly steps: readonly Step[];
}

/**
 * Whether the doctor cannot tell the value of a setting. One that is absent usually has its
 * default, but if the user gave only a file of variables, a unit may add it as a flag.
 */
function isValueUnknown(settings: SettingsFacts, name: string): boolean {
  const setting = settingOf(settings, name);
  return setting ? setting.value === undefined : settings.form === 'variables';
}

function ownName(settings: SettingsFacts): string {
  return textOf(settings, 'name') ?? 'default';
}

function duplicateUrl(settings: SettingsFacts, listing: Setting): Fault | undefined {
  const urls = initialCluster(settings).map(({ url }) => url);
  const twice = urls.find((url, at) => urls.indexOf(url) < at);
  if (twice === undefined) return undefined;
  return {
    problem: `its --initial-cluster has the URL ${twice} twice`,
    steps: [{ text: `In ${placeText(listing)}, give each member its own peer URL. ${SAME_LIST}` }],
  };
}

function nameNotListed(
  subject: Subject,
  settings: SettingsFacts,
  listing: Setting,
): Fault | undefined {
  const name = ownName(settings);
  const entries = initialCluster(settings);
  if (entries.some((entry) => entry.name === name)) return undefined;
  const advertised = urlsOf(settings, 'initial-advertise-peer-urls');
  // If the list has the member's URL under another name, then `--name` is the mistake.
  const listedAs = entries.find(({ url }) => includesUrl(settings, advertised, url))?.name;
  const extended = [listing.value, ...advertised.map((url) => `${name}=${url}`)].join();
  return {
    problem: `its --initial-cluster does not have its --name, ${name}`,
    steps: listedAs
      ? setSteps(subject, 'name', listedAs)
      : ownEntrySteps(subject, settings, extended),
  };
}

function ownUrlDiffers(subject: Subject, settings: SettingsFacts): Fault | undefined {
  // etcd compares the two settings only when it founds a cluster.
  const isJoining = textOf(settings, 'initial-cluster-state') === 'existing';
  if (isJoining || isValueUnknown(settings, 'initial-advertise-peer-urls')) return undefined;
  const name = ownName(settings);
  const entries = initialCluster(settings);
  const listed = entries.filter((entry) => entry.name === name).map(({ url }) => url);
  const advertised = urlsOf(settings, 'initial-advertise-peer-urls');
  const isAdvertised = (url: string) => includesUrl(settings, advertised, url);
  if (listed.length === advertised.length && listed.every(isAdvertised)) return undefined;

  // Either of the two settings may be the wrong one. Correct `--initial-cluster` only if the member
  // listens at the advertised URL and not at the listed one. Otherwise correct the advertised URL.
  const isListenedAt = (url: string) =>
    includesUrl(settings, urlsOf(settings, 'listen-peer-urls'), url);
  const isListWrong = advertised.some(isListenedAt) && !listed.some(isListenedAt);
  const correctedList = [
    ...entries.filter((entry) => entry.name !== name).map((entry) => `${entry.name}=${entry.url}`),
    ...advertised.map((url) => `${name}=${url}`),
  ];
  return {
    problem: 'its --initial-cluster and its --initial-advertise-peer-urls disagree about its URL',
    steps: isListWrong
      ? ownEntrySteps(subject, settings, correctedList.join())
      : setSteps(subject, 'initial-advertise-peer-urls', listed.join()),
  };
}

/**
 * Returns the steps that correct a member's own entry in `--initial-cluster`. etcd computes the
 * cluster id from the founders' list, so it must not be corrected for one founder alone, and these
 * settings do not show whether the entries of the others are right.
 */
function ownEntrySteps(subject: Subject, settings: SettingsFacts, list: string): readonly Step[] {
  const name = ownName(settings);
  const isJoining = textOf(settings, 'initial-cluster-state') === 'existing';
  const isAlone = initialCluster(settings).every((entry) => entry.name === name);
  if (isJoining || isAlone) return setSteps(subject, 'initial-cluster', list);
  const own = list
    .split(',')
    .filter((entry) => entry.startsWith(`${name}=`))
    .join();
  const text = `Write one --initial-cluster with the --name and --initial-advertise-peer-urls of every member${own === '' ? '' : `; for this one, ${own}`}. ${SAME_LIST}`;
  return [{ text }];
}

function includesUrl({ hosts }: SettingsFacts, urls: readonly string[], url: string): boolean {
  return urls.some((each) => isSameUrl(each, url, hosts));
}
