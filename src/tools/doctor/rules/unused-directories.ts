/**
 * The doctor's rules for a member that is started on the wrong directory while its data is in
 * another. The typical case is a restore into a new directory, after which `--data-dir` or the
 * pod's volume still names the old one.
 */

import { posix } from 'node:path';
import { pathInContainer, volumeAt } from '../../pods/volumes.js';
import { commandLine } from '../advice.js';
import type { DirectoryFacts, Facts } from '../facts.js';
import { platformOf } from '../platform.js';
import { fileOf, placeText, settingOf, settingText, textOf } from '../settings.js';
import { originOf, removeStep, setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import type { Subject, SubjectRule } from '../subjects.js';
import { shareAddress } from '../urls.js';
import type { Step, Verdict } from '../verdict.js';
import { isAt } from './clusters.js';

/** Reports a member's data that is in another directory than the one on which it is started. */
export const unusedDirectories: SubjectRule = (subject, facts) => {
  const unused = facts.directories.find((directory) => isMeantFor(subject, directory, facts));
  return unused === undefined ? dataInContainer(subject) : [unusedDirectory(subject, unused)];
};

function isDataUnmounted(settings: SettingsFacts | undefined): boolean {
  return fileOf(settings, 'data-dir')?.fault === 'unmounted';
}

/** Reports a pod whose `--data-dir` is in none of its volumes. */
function dataInContainer({ name, settings }: Subject): readonly Verdict[] {
  const written = settingOf(settings, 'data-dir');
  if (!isDataUnmounted(settings) || !settings || !written) return [];
  const text = `In ${settings.file}, mount a hostPath volume at ${written.value}, or set --data-dir to the mountPath of the volume with the data`;
  const title = `${name} keeps its data inside its container, and loses it on every restart`;
  const evidence = [settingText(written), 'no volume of the pod holds that path'];
  return [{ id: 'directory-unused', title, evidence, next: [{ text }] }];
}

/** Returns the verdict for a member that should be started on the directory `unused`. */
function unusedDirectory(subject: Subject, unused: DirectoryFacts): Verdict {
  const { name, settings, condition } = subject;
  const used = isDataUnmounted(settings)
    ? `${textOf(settings, 'data-dir')} inside its container`
    : settings?.directory;
  const verb = condition === 'stopped' ? 'is started' : 'runs';
  const isRestoreOfMany = unused.isFreshlyRestored && unused.members.length > 1;
  const stopAll: Step = {
    text: 'Stop all members first, and take these steps for each: a restored member and one with its old data refuse each other',
    optional: true,
  };
  const steps = settings
    ? pathSteps(subject, settings, unused.absolutePath ?? unused.path)
    : setSteps(subject, 'data-dir', unused.path);
  return {
    id: 'directory-unused',
    title: `${name} does not use ${unused.path}: it ${verb} on another directory${used ? `, ${used}` : ''}`,
    evidence: unusedEvidence(subject, unused),
    next: [
      ...(isRestoreOfMany ? [stopAll] : []),
      ...ownerSteps(settings, unused),
      ...steps,
      startStep(subject, condition === 'stopped' ? 'start' : 'restart'),
    ],
  };
}

function unusedEvidence(
  { settings, server, directory }: Subject,
  unused: DirectoryFacts,
): string[] {
  const written = settingOf(settings, 'data-dir');
  const restored = unused.isFreshlyRestored
    ? ', and no member has served from it since it was restored'
    : '';
  return [
    ...(written ? [settingText(written)] : []),
    `${unused.path} is at revision ${unused.revision}${restored}`,
    ...(server
      ? [
          `${server.endpoint} is at revision ${server.status?.revision}; what it has stays in the old directory`,
        ]
      : []),
    ...(directory?.isEmpty ? [`${directory.path} is empty`] : []),
  ];
}

/**
 * Whether a member should be running on a directory that it does not use. Users keep old copies of
 * data directories, so belonging to the member is not enough. The directory must also be a fresh
 * restore, have a higher revision than the member serves, or hold the data that the member lacks.
 */
function isMeantFor(subject: Subject, directory: DirectoryFacts, facts: Facts): boolean {
  const { settings, server, member, name, peerUrls } = subject;
  const { self, isFreshlyRestored, revision = 0 } = directory;
  if (self === undefined || !isSoundAndUnused(directory, facts)) return false;
  const isOwn =
    self.id === member?.id || self.name === name || shareAddress(self.peerUrls, peerUrls);
  const isAhead = server !== undefined && revision > (server.status?.revision ?? 0);
  // It is unknown which directory the member uses. So only a revision above the one that it serves
  // proves that it does not use this directory.
  if (settings === undefined || fileOf(settings, 'data-dir') === undefined) return isOwn && isAhead;
  // A restore without --name makes a directory for the member "default".
  if (isFreshlyRestored) return isOwn || (self.name === 'default' && facts.settings?.length === 1);
  return isOwn && (isAhead || holdsMissingData(directory, subject, facts));
}

/** Whether a member could start on a directory, and no server or settings already use it. */
function isSoundAndUnused(
  { path, isInUse, damage, isRemoved }: DirectoryFacts,
  facts: Facts,
): boolean {
  if (isInUse || damage.length > 0 || isRemoved) return false;
  return !facts.settings?.some((each) => each.directory === path);
}

/**
 * Whether a member was started without its data, and `directory` has that data. The member then has
 * an empty directory, or has founded another cluster.
 */
function holdsMissingData(directory: DirectoryFacts, subject: Subject, facts: Facts): boolean {
  const { directory: used, server, member } = subject;
  const isCurrent = directory.self?.id === member?.id && directory.clusterId === facts.clusterId;
  const hasNoData = used === undefined ? server === undefined : used.isEmpty || used.isBlank;
  // If no member runs, nothing can show that the directory is outdated.
  if (hasNoData && (isCurrent || !facts.clusterId)) return true;
  const runsAsOtherCluster = facts.servers.some((each) => each.stranger && isAt(subject, each));
  return runsAsOtherCluster && isCurrent;
}

/**
 * Returns the steps that make a member use the directory `path` of its machine. If the member's pod
 * sees that path in no volume, the `hostPath` of a volume must change: preferably the one that
 * holds the data now, and never one that holds certificates.
 */
function pathSteps(subject: Subject, settings: SettingsFacts, path: string): readonly Step[] {
  const { volumes = [], file } = settings;
  const seen = volumes.length === 0 ? path : pathInContainer(volumes, path);
  if (seen !== undefined) return setSteps(subject, 'data-dir', seen);
  const current = textOf(settings, 'data-dir') ?? '';
  const origin = originOf(subject);
  if (platformOf(subject)?.kind === 'rancher') return setSteps(subject, 'data-dir', path);
  if (origin !== undefined || settings.form !== 'manifest') {
    return [{ text: `In ${origin ?? file}, mount ${path} at ${current}` }];
  }
  const holdsFiles = (each: (typeof volumes)[number]) =>
    settings.settings.some(
      ({ name, value = '' }) => name.endsWith('-file') && volumeAt(volumes, value) === each,
    );
  const volume = [volumeAt(volumes, current) ?? [], volumes]
    .flat()
    .find((each) => each.hostPath && !holdsFiles(each));
  if (volume === undefined) {
    return [
      {
        text: `In ${file}, mount ${path} with a hostPath volume, and set --data-dir to its mountPath`,
      },
    ];
  }
  const { line, mountPath } = volume;
  return [
    {
      text: `In ${placeText({ file, line })}, set the hostPath to ${path}`,
      member: subject.name,
      change: { setting: 'hostPath', value: path, file, line },
    },
    ...(posix.resolve('/', current) === mountPath ? [] : setSteps(subject, 'data-dir', mountPath)),
  ];
}

/**
 * Returns the step that gives a directory to the member's user. A restore is usually run as root.
 */
function ownerSteps(settings: SettingsFacts | undefined, { path, place }: DirectoryFacts): Step[] {
  const { uid, gids = [] } = settings?.account ?? {};
  if (uid === undefined || place?.user.startsWith(`${uid}:`)) return [];
  const command = commandLine(['chown', '-R', [uid, ...gids.slice(0, 1)].join(':'), path]);
  return [{ text: "Make the member's user its owner", command }];
}

/** Reports a `--wal-dir` without a log, while the log is still in the data directory. */
export const unusedLog: SubjectRule = (subject) => {
  const { name, settings, directory, condition } = subject;
  const written = settingOf(settings, 'wal-dir');
  const named = fileOf(settings, 'wal-dir');
  if (!written || !named || condition !== 'stopped' || directory?.self === undefined) return [];
  if (directory.walDirectory !== undefined) return [];
  return [
    {
      id: 'directory-unused',
      title: `${name} does not find its log: --wal-dir names ${named.path}, but the log is in ${directory.path}`,
      evidence: [settingText(written), 'without its log, etcd assumes that it is a new member'],
      next: [removeStep(subject, written), startStep(subject, 'start')],
    },
  ];
};
