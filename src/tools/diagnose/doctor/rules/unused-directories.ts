import { posix } from 'node:path';
import { commandLine } from '../advice.js';
import type { DirectoryFacts, Facts } from '../facts.js';
import { fileOf, placeText, settingOf, settingText, textOf } from '../settings.js';
import { removeStep, setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import type { Subject, SubjectRule } from '../subjects.js';
import { shareAddress } from '../urls.js';
import type { Step } from '../verdict.js';
import { pathInContainer, volumeAt } from '../volumes.js';

import { isAt } from './clusters.js';

/** Reports a member's data that is in another directory than the one on which it is started. */
export const unusedDirectories: SubjectRule = (subject, facts) => {
  const { name, settings, server } = subject;
  const unmounted = fileOf(settings, 'data-dir')?.fault === 'unmounted';
  const unused = facts.directories.find((directory) => isMeantFor(subject, directory, facts));
  const written = settingOf(settings, 'data-dir');
  if (unused === undefined) {
    if (!unmounted || !settings || !written) return [];
    const text = `In ${settings.file}, let a hostPath volume be mounted at ${written.value}, or set --data-dir to the mountPath of the volume with the data`;
    const title = `${name} keeps its data inside its container, and loses it at each start`;
    const evidence = [settingText(written), 'no volume of the pod holds that path'];
    return [{ id: 'directory-unused', title, evidence, next: [{ text }] }];
  }
  const used = unmounted ? `${written?.value} inside its container` : settings?.directory;
  const verb = subject.condition === 'stopped' ? 'is started' : 'runs';
  const isRestoreOfMany = unused.isFreshlyRestored && unused.members.length > 1;
  const all: Step = {
    text: 'Stop all members first, and take these steps for each: a restored member and one with its old data refuse each other',
    optional: true,
  };
  const steps = settings
    ? pathSteps(subject, settings, unused.absolutePath ?? unused.path)
    : setSteps(subject, 'data-dir', unused.path);
  return [
    {
      id: 'directory-unused',
      title: `${name} does not use ${unused.path}: it ${verb} on another directory${used ? `, ${used}` : ''}`,
      evidence: [
        ...(written ? [settingText(written)] : []),
        `${unused.path} is at revision ${unused.revision}${unused.isFreshlyRestored ? ', and no member has served from it since it was restored' : ''}`,
        ...(server
          ? [
              `${server.endpoint} is at revision ${server.status?.revision}; what it has stays in the old directory`,
            ]
          : []),
        ...(subject.directory?.isEmpty ? [`${subject.directory.path} is empty`] : []),
      ],
      next: [
        ...(isRestoreOfMany ? [all] : []),
        ...ownerSteps(settings, unused),
        ...steps,
        startStep(subject, subject.condition === 'stopped' ? 'start' : 'restart'),
      ],
    },
  ];
};

/** An old copy of a member's directory is no problem. One with more than the member has is. */
function isMeantFor(subject: Subject, directory: DirectoryFacts, facts: Facts): boolean {
  const { settings, server, member, name, peerUrls } = subject;
  const { self, isFreshlyRestored, revision = 0 } = directory;
  if (
    directory.isInUse ||
    self === undefined ||
    directory.damage.length > 0 ||
    directory.isRemoved
  ) {
    return false;
  }
  if (facts.settings?.some((each) => each.directory === directory.path)) return false;
  const isOwn =
    self.id === member?.id || self.name === name || shareAddress(self.peerUrls, peerUrls);
  const isAhead = server !== undefined && revision > (server.status?.revision ?? 0);
  if (settings === undefined || fileOf(settings, 'data-dir') === undefined) return isOwn && isAhead;
  // A restore without --name makes a directory for the member "default".
  if (isFreshlyRestored) return isOwn || (self.name === 'default' && facts.settings?.length === 1);
  const used = subject.directory;
  const hasNoData = used === undefined ? server === undefined : used.isEmpty || used.isBlank;
  const isAstray = facts.servers.some((each) => each.stranger && isAt(subject, each));
  const isCurrent = self.id === member?.id && directory.clusterId === facts.clusterId;
  return (
    isOwn &&
    (isAhead || (hasNoData === true && (isCurrent || !facts.clusterId)) || (isAstray && isCurrent))
  );
}

/** In a pod, the data directory is reached through a volume, whose `hostPath` says where it is. */
function pathSteps(subject: Subject, settings: SettingsFacts, path: string): readonly Step[] {
  const { volumes = [], file } = settings;
  const seen = volumes.length === 0 ? path : pathInContainer(volumes, path);
  if (seen !== undefined) return setSteps(subject, 'data-dir', seen);
  const current = textOf(settings, 'data-dir') ?? '';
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

/** A restore is usually made by root, which the member need not be. */
function ownerSteps(settings: SettingsFacts | undefined, { path, place }: DirectoryFacts): Step[] {
  const { uid, gids = [] } = settings?.account ?? {};
  if (uid === undefined || place?.user.startsWith(`${uid}:`)) return [];
  const command = commandLine(['chown', '-R', [uid, ...gids.slice(0, 1)].join(':'), path]);
  return [{ text: "Give it to the member's user", command }];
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
      evidence: [settingText(written), 'without its log, etcd takes itself for a new member'],
      next: [removeStep(subject, written), startStep(subject, 'start')],
    },
  ];
};
