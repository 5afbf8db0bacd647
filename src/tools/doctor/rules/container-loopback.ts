/**
 * The doctor's rule for a Docker container in which etcd listens only on loopback. That interface is
 * the container's own, so neither a published port nor another container leads there. A pod is not
 * judged, because a proxy beside etcd may pass the connections on.
 */

import { listText } from '../../../base/list-text.js';
import type { Facts } from '../facts.js';
import { failureOf } from '../log-state.js';
import { answering } from '../member-state.js';
import { publishedUrls } from '../own-connection.js';
import { dataVolumeOf } from '../platform.js';
import { initialCluster, listenedUrls, settingOf, settingText, urlsOf } from '../settings.js';
import { editPlace, setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import type { Subject, SubjectRule } from '../subjects.js';
import { isLoopbackUrl, shareAddress, urlParts, urlText } from '../urls.js';
import type { DraftVerdict, Step } from '../verdict.js';

type Side = 'client' | 'peer';

/** These set no variable of etcd. Any other image may, and only `docker inspect` shows that. */
const PLAIN_IMAGE =
  /^(quay\.io\/coreos|gcr\.io\/etcd-development|registry\.k8s\.io|k8s\.gcr\.io)\/etcd([:@]|$)/;

const EXPOSURE: Step = {
  text: 'All who reach a published port or the network of the container can then connect, so limit that, or use TLS and logins',
  optional: true,
};

export const containerOnLoopback: SubjectRule = (subject, facts) => {
  const { name, settings, log } = subject;
  if (settings?.publishedPorts === undefined) return [];
  const sides = (['client', 'peer'] as const).filter(
    (side) => isOnLoopback(settings, side) && isSoughtInVain(subject, settings, side, facts),
  );
  if (sides.length === 0) return [];
  const listened = sides.flatMap((side) => listenedUrls(settings, side) ?? []);
  const callers = sides.map((side) => (side === 'client' ? 'clients' : 'the other members'));
  const verdict: DraftVerdict = {
    id: 'not-listening',
    // This fault ends no process, so a server log that ends with an error has another cause.
    members: log !== undefined && failureOf(log) !== undefined ? [] : [name],
    title: `${name} listens only on the loopback of its container, at ${listText(listened)}, where ${listText(callers)} cannot reach it`,
    evidence: [
      ...sides.map((side) => {
        const setting = settingOf(settings, `listen-${side}-urls`);
        return setting
          ? settingText(setting)
          : `${settings.home.file} does not set --listen-${side}-urls`;
      }),
      ...unusedConfigurationTexts(settings),
    ],
    next: [
      ...configurationSteps(subject, settings),
      ...sides.flatMap((side) => listenSteps(subject, settings, side)),
      EXPOSURE,
      newContainerStep(subject, settings),
    ],
  };
  return [verdict];
};

function isOnLoopback(settings: SettingsFacts, side: Side): boolean {
  const { gaps = [], image, platform } = settings;
  const setting = settingOf(settings, `listen-${side}-urls`);
  const isInspected =
    platform?.kind === 'docker' || (platform?.kind === 'compose' && !!platform.project);
  const isCertain = setting
    ? gaps.length === 0 || setting.spelling.startsWith('-')
    : isInspected || PLAIN_IMAGE.test(image?.name ?? '');
  const listened = listenedUrls(settings, side) ?? [];
  return isCertain && listened.length > 0 && listened.every(isLoopbackUrl);
}

/** Whether somebody outside of the container is meant to connect, and nobody is seen to succeed. */
function isSoughtInVain(
  { server, condition }: Subject,
  settings: SettingsFacts,
  side: Side,
  facts: Facts,
): boolean {
  if (side === 'peer') {
    const names = new Set(initialCluster(settings).map(({ name }) => name));
    return names.size > 1 && condition !== 'serving';
  }
  const published = publishedUrls(settings);
  const advertised = urlsOf(settings, 'advertise-client-urls').filter((url) => !isLoopbackUrl(url));
  const sought = [...published, ...advertised];
  const answers = answering(facts).some(({ endpoint }) => shareAddress([endpoint], sought));
  return sought.length > 0 && server === undefined && !answers;
}

export function unusedConfigurationTexts({ unusedConfiguration: path }: SettingsFacts): string[] {
  return path ? [`${path} is mounted, but etcd does not read it without --config-file`] : [];
}

function configurationSteps(subject: Subject, { unusedConfiguration }: SettingsFacts): Step[] {
  if (unusedConfiguration === undefined) return [];
  const text = `If that file is meant to apply, add ETCD_CONFIG_FILE=${unusedConfiguration} in ${editPlace(subject)} in place of the next settings. It replaces all flags and variables, also the name and the data directory`;
  return [{ text, optional: true }];
}

/** A mere restart keeps the old settings, and only Compose can make a new container safely. */
function newContainerStep(subject: Subject, settings: SettingsFacts): Step {
  const { command, ...step } = startStep(subject, 'restart');
  const isRecreated = settings.platform?.kind === 'compose' && dataVolumeOf(settings) !== undefined;
  return isRecreated && command !== undefined ? { ...step, command } : step;
}

function listenSteps(subject: Subject, settings: SettingsFacts, side: Side): Step[] {
  const listened = listenedUrls(settings, side) ?? [];
  const parts = listened.flatMap((url) => urlParts(url) ?? []);
  const urls = new Set(parts.map((each) => urlText({ ...each, host: '0.0.0.0' })));
  // etcd refuses --listen-client-urls without --advertise-client-urls.
  const needsAdvertised = side === 'client' && !settingOf(settings, 'advertise-client-urls');
  return [
    ...setSteps(subject, `listen-${side}-urls`, [...urls].join()),
    ...(needsAdvertised
      ? setSteps(subject, 'advertise-client-urls', publishedUrls(settings).join())
      : []),
  ];
}
