/**
 * The doctor's rules about versions of etcd: releases with a known bug, members whose versions are
 * too far apart, and upgrades or downgrades that etcd refuses.
 */

import { minorOf } from '../../../base/release.js';
import type { Facts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { labelOf } from '../series/metrics.js';
import { placeText, textOf } from '../settings.js';
import { originOf, startStep } from '../settings-advice.js';
import { othersText, type Subject, type SubjectRule } from '../subjects.js';
import type { Rule, Step, Verdict } from '../verdict.js';

/** Releases with a data inconsistency bug, as announced by etcd's maintainers. */
const INCONSISTENT = ['3.5.0', '3.5.1', '3.5.2'];
/** During an upgrade, members may differ by one minor version. */
const MAX_MINOR_DIFFERENCE = 1;

/** Reports versions that must not be used, and versions that must not be mixed in a cluster. */
export const versions: Rule = (facts) => {
  const servers = answering(facts).map((server) => {
    return { name: serverName(facts, server), version: server.status?.version ?? '' };
  });
  const evidence = servers.map(({ name, version }) => `${name}: ${version}`);
  const minors = servers.map(({ version }) => minorOf(version));
  const found: Verdict[] = [];
  if (servers.some(({ version }) => INCONSISTENT.includes(version))) {
    found.push({
      id: 'version-unsafe',
      title: 'etcd 3.5.0 to 3.5.2 can write different data on different members after a crash',
      evidence,
      next: [{ text: 'Upgrade to the newest 3.5, one member at a time' }],
    });
  }
  if (Math.max(...minors) - Math.min(...minors) > MAX_MINOR_DIFFERENCE) {
    found.push({
      id: 'versions-differ',
      title: 'The versions of the members are too far apart',
      evidence,
      next: [{ text: 'Upgrade the oldest members to the next minor version, one at a time' }],
    });
  }
  return found;
};

/**
 * Reports a member whose release is older than its cluster's, or more than one step ahead of it.
 */
export const versionStep: SubjectRule = (subject, facts) => {
  const { name, settings, condition, log } = subject;
  const own = settings?.version ?? log?.version;
  if (own === undefined || condition !== 'stopped') return [];
  const cluster = clusterVersionFor(subject, own, facts);
  if (cluster === undefined) return [];
  const step = minorOf(own) - minorOf(cluster);
  if (!(step < 0 || step > MAX_MINOR_DIFFERENCE)) return [];
  const minor = `3.${minorOf(cluster)}`;
  const { image } = settings ?? {};
  const back = returnToVersion(subject, cluster, facts);
  const later =
    step < 0
      ? 'To go back to an older version, prepare the whole cluster first, with `etcdkit downgrade enable`'
      : `To upgrade, bring all members to 3.${minorOf(cluster) + 1} first`;
  return [
    {
      id: 'version-step',
      title:
        step < 0
          ? `${name} cannot start: etcd ${own} is older than its cluster, which is at version ${minor}, and refuses such a downgrade`
          : `${name} skips a version: its cluster is at ${minor}, and etcd ${own} is more than one minor version ahead`,
      evidence: [
        image ? `${placeText(image)}: the image is ${image.name}` : `its log names etcd ${own}`,
        ...othersText(facts, subject),
      ],
      next: [back, startStep(subject, 'start'), { text: later, optional: true }],
    },
  ];
};

function runningVersions(facts: Facts): readonly string[] {
  return answering(facts).flatMap(({ status }) => status?.version || []);
}

/** Returns the cluster version against which a stopped member of version `own` is checked. */
function clusterVersionFor({ directory }: Subject, own: string, facts: Facts): string | undefined {
  // At its start, a member compares itself with the cluster version in its own data. If that is
  // newer, it exits, even if its brief run has made the other members lower their cluster version.
  const stored = directory?.clusterVersion;
  const refused = stored !== undefined && minorOf(stored) > minorOf(own) ? stored : undefined;
  // The metric has a sample for each version that the cluster has had, and only that of the present
  // version has the value 1.
  const reported = answering(facts).flatMap(({ metrics }) => {
    const samples = Object.entries(metrics?.last ?? {}).filter(([, value]) => value === 1);
    return labelOf(Object.fromEntries(samples), 'etcd_cluster_version', 'cluster_version') ?? [];
  });
  // A cluster runs at the version of its oldest member.
  const [oldest] = runningVersions(facts).toSorted((a, b) => minorOf(a) - minorOf(b));
  // Skip 3.0, which a new cluster reports until its leader has heard the versions of all members.
  return [refused, ...reported, stored, oldest].find((each) => each && minorOf(each) > 0);
}

/**
 * Returns the step that takes a member back to the version of its cluster. A tag does not follow from
 * a version (`3.5.21-0`, `3.5.21-debian-12-r5`), so only an image that another member has is named.
 */
function returnToVersion(subject: Subject, cluster: string, facts: Facts): Step {
  const { name, settings } = subject;
  const fits = (version = '') => minorOf(version) === minorOf(cluster);
  const wanted = runningVersions(facts).find(fits);
  const image = originOf(subject) === undefined ? settings?.image : undefined;
  const value = facts.settings?.find((each) => each.image && fits(each.version))?.image?.name;
  if (image && value) {
    return {
      text: `In ${placeText(image)}, set the image to ${value}`,
      member: name,
      change: { setting: 'image', value, file: image.file, line: image.line },
    };
  }
  const where = image
    ? `: in ${placeText(image)}, set the image that it had before, or that the other members have`
    : '';
  return { text: `Run ${name} with etcd ${wanted ?? `3.${minorOf(cluster)}`}${where}` };
}

/** Reports keys of the v2 API in the directory of etcd 3.6, the only release that refuses them. */
export const v2Keys: SubjectRule = (subject) => {
  const { name, settings, directory, condition } = subject;
  if (condition !== 'stopped' || !directory?.hasV2Keys || minorOf(settings?.version ?? '') !== 6)
    return [];
  if (/drop-data|skip-check/.test(textOf(settings, 'v2-deprecation') ?? '')) return [];
  const text = `Run ${name} with etcd 3.5 and --enable-v2, and move or delete the v2 keys before the upgrade`;
  return [
    {
      id: 'version-step',
      title: `${name} cannot start: it has keys of the v2 API, which etcd 3.6 refuses`,
      evidence: [`the newest .snap file in ${directory.path} has them`],
      next: [{ text }],
    },
  ];
};
