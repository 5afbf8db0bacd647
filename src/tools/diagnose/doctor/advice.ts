import { basename, join, resolve } from 'node:path';
import { shellWord } from '../../../base/shell-word.js';
import { SILENCE } from '../../../client/diagnosis.js';
import type { DirectoryPlace } from '../../replay/examination/directory-place.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from './facts.js';
import { directoryOf, settingsOf } from './member-settings.js';
import { isOn, settingOf, textOf } from './settings.js';
import { removeStep, type Started, setSteps, startStep, stopAndStart } from './settings-advice.js';
import type { Step } from './verdict.js';

/** Returns the name of a member, or its id if it has never started. */
export function nameOf({ name, id }: Pick<MemberFacts, 'name' | 'id'>): string {
  return name === '' ? id : name;
}

/**
 * Whether a server that does not answer may still be running: its port is open, or packets to it
 * are dropped.
 */
export function isSilent({ failure }: ServerFacts): boolean {
  return failure?.layer === 'deadline' || failure?.problem === SILENCE;
}

/** Returns a server's name for the evidence of a verdict: its member name, or else its endpoint. */
export function serverName(facts: Facts, { endpoint, memberId }: ServerFacts): string {
  const member = facts.members.find(({ id }) => id === memberId);
  return member === undefined || facts.members.length === 1 ? endpoint : nameOf(member);
}

/** Returns the servers that answer, one for each member. */
export function answering(facts: Facts): readonly ServerFacts[] {
  const servers = facts.servers.filter(({ status }) => status !== undefined);
  return servers.filter(
    ({ memberId }, at) => servers.findIndex((server) => server.memberId === memberId) === at,
  );
}

/**
 * Returns an etcdkit command line that connects to the cluster.
 * @param servers the servers to connect to; default: all servers that answer
 */
export function clusterCommand(
  facts: Facts,
  words: readonly string[],
  servers: readonly ServerFacts[] = answering(facts),
): string {
  const endpoints = servers.map(({ endpoint }) => endpoint);
  return commandLine(['etcdkit', ...words, ...endpointsFlag(endpoints), ...facts.connectionFlags]);
}

export function commandLine(words: readonly string[]): string {
  return words.map(shellWord).join(' ');
}

/** Returns a path beside a directory, however the user has spelled that: `a/` gives `a.new`. */
export function besideOf(path: string, ending: string): string {
  const trimmed = join(path, '.').replace(/(?<=.)[\\/]$/, '');
  return `${['.', '..'].includes(basename(trimmed)) ? resolve(trimmed) : trimmed}.${ending}`;
}

export function endpointsFlag(endpoints: readonly string[]): string[] {
  return endpoints.length === 0 ? [] : [`--endpoints=${endpoints.join()}`];
}

/**
 * Converts URLs to listen URLs by replacing host names with 0.0.0.0, because servers listen only on
 * IP addresses and `localhost`.
 */
function listenUrls(urls: readonly string[]): string {
  return urls.join().replace(/(?<=https?:\/\/)(?!localhost:|[\d.]+:|\[)[^/:,]+/g, '0.0.0.0');
}

/** Returns the command that starts a member with its data directory. */
export function startCommand(
  { path, program, walDirectory }: Pick<DirectoryFacts, 'path' | 'program' | 'walDirectory'>,
  { name, peerUrls, clientUrls }: Pick<MemberFacts, 'name' | 'peerUrls' | 'clientUrls'>,
  more: readonly string[] = [],
): string {
  const peers = peerUrls.join();
  const clients = clientUrls.join();
  return commandLine([
    ...(program === 'etcd' ? ['etcd'] : ['etcdkit', 'serve']),
    ...(name === '' ? [] : [`--name=${name}`]),
    `--data-dir=${path}`,
    ...(walDirectory === undefined ? [] : [`--wal-dir=${walDirectory}`]),
    ...(peers === ''
      ? []
      : [`--listen-peer-urls=${listenUrls(peerUrls)}`, `--initial-advertise-peer-urls=${peers}`]),
    ...(clients === ''
      ? []
      : [`--listen-client-urls=${listenUrls(clientUrls)}`, `--advertise-client-urls=${clients}`]),
    ...more,
  ]);
}

/** Added to a start command, because a data directory does not contain the flags of its server. */
export const OTHER_FLAGS = 'with the other flags that it had, such as those for TLS';

/** Returns the member that has replaced the given member at the same peer URL, if there is one. */
export function successorOf(
  { members }: Facts,
  { id, peerUrls }: MemberFacts,
): MemberFacts | undefined {
  return members.find((other) => {
    return other.id !== id && other.peerUrls.some((url) => peerUrls.includes(url));
  });
}

/**
 * Returns the steps that restart a member with an empty data directory, so that it copies the data
 * from the other members.
 * @param directory the member's data directory, if known
 * @param replaced ids of all members that are to be replaced; none of them is made the leader
 */
export function rejoinSteps(
  facts: Facts,
  member: MemberFacts,
  directory: DirectoryFacts | undefined,
  replaced: readonly string[] = [member.id],
): readonly Step[] {
  const current = facts.members.length > 0 ? facts.members : (directory?.members ?? []);
  const successor = successorOf(facts, member);
  const others = current.filter(({ id }) => id !== member.id && id !== successor?.id);
  const helpers = answering(facts).filter(({ memberId }) => memberId !== member.id);
  const endpoints =
    helpers.length > 0
      ? helpers.map(({ endpoint }) => endpoint)
      : others.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const connection = [...endpointsFlag(endpoints), ...facts.connectionFlags];
  const settings = settingsOf(facts, member, directory);
  const name = textOf(settings, 'name') ?? nameOf(member);
  const peers = member.peerUrls.join();
  const learner = member.isLearner ? ['--learner'] : [];
  const add = ['etcdkit', 'member', 'add', name, `--peer-urls=${peers}`, ...learner, ...connection];
  const remove = ['etcdkit', 'member', 'remove', member.id, ...connection];
  const listed = current.find(({ id }) => id === member.id);
  // The cluster has nothing to forget of a member that has never started in it.
  const isAwaited =
    successor !== undefined || (listed?.clientUrls.length === 0 && helpers.length > 0);
  const isMember = listed !== undefined && (successor !== undefined || !isAwaited);
  const leads = helpers.some(({ status }) => status?.leaderId === member.id);
  const addition = `Add ${name} to the cluster${isMember ? ' again' : ''}`;
  const own = (settings && directoryOf(facts, settings)) ?? directory;
  const members = [...others, { ...member, name }];
  return [
    // Move the leadership first. If the leader were removed, requests would fail until an election.
    ...(leads ? moveLeaderSteps(facts, replaced) : []),
    ...(isMember
      ? [{ text: `Remove ${name} from the cluster`, command: commandLine(remove) }]
      : []),
    ...(isAwaited ? [] : [{ text: addition, command: commandLine(add) }]),
    ...(settings === undefined && own !== undefined && !own.isInUse
      ? startAnew({ ...member, name }, members, own)
      : restartAnew({ name, settings }, members, own)),
  ];
}

/** Returns the value of `--initial-cluster` that names these members. */
export function initialClusterOf(members: readonly MemberFacts[]): string {
  return members
    .flatMap((member) => member.peerUrls.map((url) => `${nameOf(member)}=${url}`))
    .join();
}

/**
 * The settings are changed before the data is moved: a service or a kubelet may start the member at
 * any time, and without data its old settings could make it a cluster of its own.
 */
function restartAnew(
  started: Started,
  members: readonly MemberFacts[],
  directory: DirectoryFacts | undefined,
): readonly Step[] {
  const { name, settings } = started;
  const force = isOn(settings, 'force-new-cluster') && settingOf(settings, 'force-new-cluster');
  const changes = [
    ...setSteps(started, 'initial-cluster', initialClusterOf(members)),
    ...setSteps(started, 'initial-cluster-state', 'existing'),
    ...(force ? [removeStep(started, force)] : []),
  ];
  if (directory?.isEmpty) return [...changes, startStep(started, 'start')];
  const [stop, start] = stopAndStart(started);
  const command = directory?.place && setAside(directory, directory.place).join(' && ');
  const empty: Step = command
    ? { text: 'Move its old data aside', command }
    : { text: 'Move its data directory aside', member: name, action: 'empty' };
  return [...changes, stop, empty, start];
}

/**
 * Returns the step that transfers the leadership, or no step if no other member can take it.
 * @param except ids of the members that must not lead, including the current leader
 */
export function moveLeaderSteps(facts: Facts, except: readonly string[]): readonly Step[] {
  const servers = answering(facts);
  const leader = servers.filter(({ status, memberId }) => status?.leaderId === memberId);
  const successor = facts.members.find(({ id, isLearner }) => {
    return !isLearner && !except.includes(id) && servers.some(({ memberId }) => memberId === id);
  });
  if (successor === undefined || leader.length === 0) return [];
  const command = clusterCommand(facts, ['move-leader', successor.id], leader);
  return [{ text: `Let ${nameOf(successor)} lead`, command }];
}

function startAnew(
  member: MemberFacts,
  members: readonly MemberFacts[],
  directory: DirectoryFacts,
): readonly Step[] {
  const { path, walDirectory, place } = directory;
  const joining = [
    `--initial-cluster=${initialClusterOf(members)}`,
    '--initial-cluster-state=existing',
  ];
  const start: Step = {
    text: `Start it ${OTHER_FLAGS}`,
    command: startCommand(directory, member, joining),
    member: member.name,
    action: 'start',
  };
  if (directory.isEmpty) return [start];
  if (place?.isFixed) {
    const command = setAside(directory, place).join(' && ');
    const user = place.owner === undefined ? '' : `, as its own user (${place.owner})`;
    return [
      { text: 'Move its old data aside', command },
      { ...start, text: start.text + user },
    ];
  }
  return [
    ...(walDirectory === undefined
      ? []
      : [
          {
            text: 'Move its old log aside',
            command: commandLine(['mv', walDirectory, besideOf(walDirectory, 'old')]),
          },
        ]),
    { text: 'Move its old data aside', command: commandLine(['mv', path, besideOf(path, 'old')]) },
    start,
  ];
}

type Directory = Pick<DirectoryFacts, 'path' | 'walDirectory'>;

/** `--wal-dir` may name the usual place, which moves with the member's other files. */
function separateLogOf({ path, walDirectory }: Directory): string | undefined {
  const isUsual = walDirectory && resolve(walDirectory) === resolve(path, 'member', 'wal');
  return isUsual ? undefined : walDirectory;
}

/** Moves no directory that may be a mount point, and fails at once when it is run again. */
function setAside(directory: Directory, { keptIn }: DirectoryPlace): string[] {
  const [path, walDirectory] = [directory.path, separateLogOf(directory)];
  const log = join(keptIn, 'member', 'wal');
  const find = ['find', `${walDirectory}/`, '-mindepth', '1', '-maxdepth', '1', '-name', '*.wal*'];
  return [
    ['mkdir', keptIn],
    ['mv', join(path, 'member'), keptIn],
    ...(walDirectory
      ? [
          ['mkdir', '-p', log],
          // Only with `+` does find fail if a file cannot be moved.
          [...find, '-exec', 'sh', '-c', 'mv "$@" "$0"', log, '{}', '+'],
        ]
      : []),
  ].map(commandLine);
}

/** Returns the command that replaces a member's files with those of the data directory `from`. */
export function installCommand(from: string, directory: Directory, place: DirectoryPlace): string {
  const [path, walDirectory] = [directory.path, separateLogOf(directory)];
  const [made, log] = [join(from, 'member'), shellWord(join(path, 'member', 'wal'))];
  return [
    commandLine(place.owner ? ['chown', '-R', place.owner, made] : ['test', '-d', made]),
    ...setAside(directory, place),
    commandLine(['mv', made, path]),
    ...(walDirectory ? [`mv -n ${log}/* ${shellWord(walDirectory)}`, `rmdir ${log}`] : []),
    // To another file system `mv` copies, and neither it nor etcd syncs the copy of a .snap file.
    'sync',
  ].join(' && ');
}

/** The result is for the member of the first directory. */
export function salvageCommand(directories: readonly Directory[], to: string): string {
  const logs = directories.flatMap(({ path, walDirectory }) =>
    walDirectory ? `--wal-dir=${directories.length > 1 ? `${path}=` : ''}${walDirectory}` : [],
  );
  const paths = directories.map(({ path }) => path);
  return commandLine(['etcdkit', 'salvage', ...paths, ...logs, '--to', to]);
}
