import { posix } from 'node:path';
import { answering, commandLine, nameOf, rejoinSteps } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from '../facts.js';
import { isDown } from '../member-state.js';
import { fileOf, placeText, settingOf, settingText, textOf } from '../settings.js';
import { setSteps, startStep } from '../settings-advice.js';
import type { SettingsFacts } from '../start-facts.js';
import {
  forEachSubject,
  hasLeader,
  othersText,
  portsAt,
  type Subject,
  type SubjectRule,
  subjectsOf,
} from '../subjects.js';
import { shareAddress } from '../urls.js';
import type { Rule, Step, Verdict } from '../verdict.js';
import { pathInContainer, volumeAt } from '../volumes.js';
import { replacementSteps } from './recovery.js';

/** Reports members and endpoints that belong to another cluster than most of those that run. */
export const otherClusters: Rule = (facts) => {
  const members = forEachSubject(astrayMember)(facts);
  const subjects = subjectsOf(facts).filter(({ name }) =>
    members.some((each) => each.members?.includes(name)),
  );
  const strangers = facts.servers.filter((server) => {
    return server.isNamed && server.stranger && !subjects.some((each) => isAt(each, server));
  });
  return [
    ...members,
    ...strangers.slice(0, 1).map((first) => foreignEndpoints(facts, first, strangers)),
  ];
};

function selfOf({ stranger }: ServerFacts): MemberFacts | undefined {
  return stranger?.members.find(({ id }) => id === stranger.status.memberId);
}

function isAt({ member, peerUrls, clientUrls }: Subject, server: ServerFacts): boolean {
  return (
    (member !== undefined && server.memberId === member.id) ||
    shareAddress(clientUrls, [server.endpoint]) ||
    shareAddress(peerUrls, selfOf(server)?.peerUrls ?? [])
  );
}

function strangerText(server: ServerFacts): string {
  const { status, members = [] } = server.stranger ?? {};
  const list =
    members.length === 0
      ? ''
      : `, with the ${members.length === 1 ? 'only member' : 'members'} ${members.map(nameOf).join(', ')}`;
  return `${server.endpoint} serves the cluster ${status?.clusterId} at revision ${status?.revision}${list}`;
}

function mainText(facts: Facts): string {
  const [server] = answering(facts);
  const names = facts.members.map(nameOf).join(', ');
  const revision = server === undefined ? '' : ` at revision ${server.status?.revision}`;
  return `the cluster of ${names} is ${facts.clusterId}${revision}`;
}

const astrayMember: SubjectRule = (subject, facts) => {
  const { name, member, directory, peerUrls } = subject;
  if (member === undefined || facts.clusterId === undefined || subject.server) return [];
  const isOther = (id: string | undefined) => Boolean(id) && id !== facts.clusterId;
  const server = facts.servers.find((each) => each.stranger && isAt(subject, each));
  const port = portsAt(facts, 'peer', peerUrls).find(({ clusterId }) => isOther(clusterId));
  // The first member of a cluster gets the same ids again if it starts anew with its first settings.
  const isAlone =
    directory?.members.length === 1 &&
    facts.members.length > 1 &&
    !directory.isRemoved &&
    directory.damage.length === 0;
  const isStored = isOther(directory?.clusterId) || isAlone;
  // An advertised URL such as localhost:2379 may lead to any server from here.
  if (!isDown(facts, member) && !server?.isNamed && !isStored) return [];
  // Beside the member's own sound directory, the other cluster is another server at its ports.
  if (subject.settings && directory?.clusterId === facts.clusterId && !isAlone) return [];
  if (server === undefined && port === undefined && !isStored) return [];
  const revision = server?.stranger?.status.revision ?? directory?.revision ?? 0;
  const cause = directory?.isFreshlyRestored
    ? 'a restore makes a new cluster, which the other members refuse'
    : 'this follows a start without data that did not join, a restore of one member, or --force-new-cluster';
  const wholeRestore: Step = {
    text: `If the data of ${name} is the one to keep, save a snapshot of it and restore that on all members, instead of the next steps`,
    optional: true,
  };
  return [
    {
      id: 'other-cluster',
      title:
        isStored && !server
          ? `${directory?.path} belongs to another cluster, so the other members refuse ${name}${isOther(directory?.clusterId) ? ' (cluster ID mismatch)' : ''}`
          : `${name} runs as a different cluster, so it has other keys than the other members`,
      evidence: [
        ...(server ? [strangerText(server)] : []),
        ...(port && !server ? [`${port.url} answers for the cluster ${port.clusterId}`] : []),
        ...(isStored
          ? [
              `${directory?.path} is of ${isAlone ? `a cluster that has only ${name}` : `the cluster ${directory?.clusterId}`}`,
            ]
          : []),
        mainText(facts),
        cause,
        ...(revision > 1
          ? [`what was written to ${name} alone stays only in its old data, which is kept`]
          : []),
        ...othersText(facts, subject),
      ],
      next: [
        ...(revision > 1 ? [wholeRestore] : []),
        ...replacementSteps(facts, member, directory),
      ],
    },
  ];
};

function foreignEndpoints(facts: Facts, first: ServerFacts, all: readonly ServerFacts[]): Verdict {
  const self = selfOf(first);
  const endpoints = all.map(({ endpoint }) => endpoint).join(', ');
  const directory = subjectsOf(facts).find((each) => each.settings && isAt(each, first))?.directory;
  // Joining is only offered to a server that is alone, and takes no other cluster apart.
  const mayJoin = self !== undefined && first.stranger?.members.length === 1 && hasLeader(facts);
  const leave = `If ${endpoints} ${all.length === 1 ? 'is' : 'are'} meant to be separate, leave ${all.length === 1 ? 'it' : 'them'} out of the endpoints, here and in all clients`;
  const join = mayJoin ? rejoinSteps(facts, { ...self, id: '' }, directory) : [];
  return {
    id: 'other-cluster',
    members: all.flatMap((server) => selfOf(server)?.name ?? []),
    title: 'The endpoints serve different clusters, so clients see other keys at each',
    evidence: [mainText(facts), ...all.map(strangerText)],
    next: [
      mayJoin
        ? {
            text: `${leave}. Otherwise let one after the other join. ${self.name} then gets the keys of the cluster, and its own stay only in its old data`,
            optional: true,
          }
        : {
            text: `${leave}. Otherwise save a snapshot of each, and restore the one to keep on all members`,
          },
      ...join,
    ],
  };
}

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
