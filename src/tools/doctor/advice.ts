/**
 * Builds the shell commands that the doctor recommends, quoted so that the user can paste them:
 * commands that connect to the cluster, start a member, or move its files. `salvage` and
 * `pick-survivor` print some of the same commands. No other file of the doctor writes a command of
 * etcdkit, so each fits the user's shell and rights.
 */

import { basename, join, resolve } from 'node:path';
import { etcdkitLine } from '../../base/command-variables.js';
import { shellWord } from '../../base/shell-word.js';
import type { DirectoryPlace } from '../replay/examination/directory-place.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from './facts.js';
import { answering, nameOf } from './member-state.js';

/** With authentication, etcd refuses the requests of these commands to all but the root role. */
const FOR_ROOT =
  /\betcdkit (member (add|remove|update|promote)|alarm disarm|backup run|maintain|move-leader|snapshot save|endpoint (hashkv|clients)|promote|data du .*--endpoints=)/;

/**
 * Returns an etcdkit command line that connects to the cluster.
 * @param servers the servers to connect to; default: all servers that answer
 */
export function clusterCommand(
  facts: Facts,
  words: readonly string[],
  servers: readonly ServerFacts[] = answering(facts),
): string {
  const asked = servers.map(({ endpoint }) => endpoint);
  const listed = facts.members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  // Without endpoints, the command would go to whichever cluster is the shell's default.
  const endpoints = [asked, listed].find(({ length }) => length > 0) ?? ['ALL_MEMBERS'];
  return commandAt(facts, words, endpoints);
}

/**
 * Returns an etcdkit command line with the doctor's own certificates and login, for its shell. It
 * logs in as root instead if the command needs that role, and the user lacks it.
 * @param endpoints addresses, or a placeholder such as `ALL_MEMBERS`; none if `words` name them
 */
export function commandAt(
  facts: Facts,
  words: readonly string[],
  endpoints: readonly string[],
): string {
  const target = endpoints.length === 0 ? [] : [`--endpoints=${endpoints.join()}`];
  const own = [...words, ...target];
  return connected(facts, own, facts.rootRole === 'lacking' && needsRoot(fileCommand(own)));
}

/** Returns the command that examines an endpoint as root, who is asked for the password. */
export function rootDoctorAt(facts: Facts, endpoint: string): string {
  // Beside a context or a variable, an argument would be a second cluster, without this login.
  return connected(facts, ['doctor', `--endpoints=${endpoint}`], true);
}

function connected(facts: Facts, words: readonly string[], asRoot: boolean): string {
  const { connectionFlags, loginVariables, isLoginForeign } = facts;
  const flags = asRoot
    ? [...connectionFlags.filter((flag) => !flag.startsWith('--user=')), '--user=root']
    : connectionFlags;
  return etcdkitLine([...words, ...flags], asRoot || isLoginForeign ? loginVariables : []);
}

/** Whether the commands get one of these connection flags. */
export function hasFlag({ connectionFlags }: Facts, ...names: readonly string[]): boolean {
  return connectionFlags.some((flag) => names.some((name) => flag.split('=')[0] === `--${name}`));
}

/** Whether a text has a command that only the root role may run. */
export function needsRoot(text: string): boolean {
  return FOR_ROOT.test(text);
}

/** Adds to the words before a command that it needs the root role, unless the user has that. */
export function withRootNote({ rootRole }: Facts, text: string, command = ''): string {
  if (rootRole === undefined || !needsRoot(command)) return text;
  return `${text} (needs the root role${rootRole === 'lacking' ? ', which you lack' : ''})`;
}

/** Returns an etcdkit command line that reads or writes only files. */
export function fileCommand(words: readonly string[]): string {
  return etcdkitLine(words);
}

/** Joins words into a command line, and quotes those that a shell would interpret. */
export function commandLine(words: readonly string[]): string {
  return words.map(shellWord).join(' ');
}

/**
 * Returns the path of a sibling of a directory: `besideOf('a', 'new')` is `a.new`. The user may
 * have written the directory as `a/` or `.`, where appending the ending would give a wrong path.
 */
export function besideOf(path: string, ending: string): string {
  const trimmed = join(path, '.').replace(/(?<=.)[\\/]$/, '');
  return `${['.', '..'].includes(basename(trimmed)) ? resolve(trimmed) : trimmed}.${ending}`;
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

/**
 * Words for the text beside a start command. The command is incomplete, because a data directory
 * does not record the flags with which its server ran.
 */
export const OTHER_FLAGS = 'with the other flags that it had, such as those for TLS';

/** Returns the value of `--initial-cluster` that names these members. */
export function initialClusterOf(members: readonly MemberFacts[]): string {
  return members
    .flatMap((member) => member.peerUrls.map((url) => `${nameOf(member)}=${url}`))
    .join();
}

type Directory = Pick<DirectoryFacts, 'path' | 'walDirectory'>;

/**
 * Returns the directory of the write-ahead log if it is outside the data directory. A `--wal-dir`
 * that names the default place, `member/wal`, does not count: that directory moves together with
 * the member's other files.
 */
function separateLogOf({ path, walDirectory }: Directory): string | undefined {
  const isUsual = walDirectory && resolve(walDirectory) === resolve(path, 'member', 'wal');
  return isUsual ? undefined : walDirectory;
}

/**
 * Returns the commands that move a member's files into the new subdirectory `keptIn` of its data
 * directory. The data directory and a separate log directory stay where they are, because either
 * may be a mount point. If the user runs the commands a second time, the first `mkdir` fails, so
 * the member's new files are not moved as well.
 */
export function setAside(directory: Directory, { keptIn }: DirectoryPlace): string[] {
  const [path, walDirectory] = [directory.path, separateLogOf(directory)];
  const log = join(keptIn, 'member', 'wal');
  const find = ['find', `${walDirectory}/`, '-mindepth', '1', '-maxdepth', '1', '-name', '*.wal*'];
  return [
    ['mkdir', keptIn],
    ['mv', join(path, 'member'), keptIn],
    ...(walDirectory
      ? [
          ['mkdir', '-p', log],
          // With `+` in place of `;`, `find` exits with an error if a file cannot be moved.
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
    // `mv` copies files that go to another file system, and does not sync the copies. etcd does not
    // sync an existing .snap file either, so a crash could lose it.
    'sync',
  ].join(' && ');
}

/**
 * Returns the `salvage` command that builds the new data directory `to` from these directories. The
 * new directory is for the member that owned the first of them.
 */
export function salvageCommand(directories: readonly Directory[], to: string): string {
  const logs = directories.flatMap(({ path, walDirectory }) =>
    walDirectory ? `--wal-dir=${directories.length > 1 ? `${path}=` : ''}${walDirectory}` : [],
  );
  const paths = directories.map(({ path }) => path);
  return fileCommand(['salvage', ...paths, ...logs, '--to', to]);
}
