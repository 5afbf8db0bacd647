/**
 * `serve --read-only SOURCE` lets any etcd client look into a snapshot, a backup or a data
 * directory. The data is copied into a temporary directory, and a server of one member that refuses
 * writes is started on the copy. The original is never changed.
 */

import { errorMessage } from '../../../base/errors.js';
import {
  boolFlag,
  declaredName,
  type FlagValues,
  valueFlag,
} from '../../../base/flags/declaration.js';
import { silentLogger } from '../../../base/logger.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import type { ServeEnd, ServeHost } from '../../../server/serve.js';
import { damageShortfall } from '../../../tools/sources/completeness.js';
import { withSource } from '../../../tools/sources/open/open-source.js';
import { copyData } from '../../../tools/sources/read-only-copy.js';
import { parseArguments } from '../../args/flag-set.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import { stateOfSource } from '../../files/member-state.js';
import { namedSource } from '../../sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../sources/source-flags.js';
import { privacyOf } from '../../sources/source-privacy.js';
import { ProgressLine } from '../../terminal/progress-line.js';
import type { Terminal } from '../../terminal/terminal.js';

const NAME = 'default';
/** A member must have a peer URL. This one is never contacted, because the server has no peers. */
const PEER_URLS = ['http://127.0.0.1:2380'];

const OTHER_WAYS_IN =
  'ask for client certificates with --trusted-ca-file, or serve a socket with --listen-client-urls=unix://PATH';

/**
 * Flags that are refused because they would point the server at different data, or would replace
 * the cluster recorded in the served data.
 */
const REFUSED_FLAGS = ['config-file', 'data-dir', 'wal-dir', 'force-new-cluster'];

/** The flags of `serve` that apply only with `--read-only`. */
const READ_ONLY_FLAGS = {
  'read-only': valueFlag('string', '', 'snapshot, backups or data directory to serve'),
  'without-auth': boolFlag('serve the keys without authentication'),
  ...SOURCE_FLAGS,
};

/** A command line with `--read-only`. */
export interface ReadOnlyCommand {
  readonly sourceFlags: FlagValues<typeof READ_ONLY_FLAGS>;
  /** The remaining flags, which are passed to the server. */
  readonly flags: readonly string[];
}

/**
 * Separates the flags that are specific to `--read-only` from the ordinary server flags.
 * @throws CommandFailure
 */
export function readOnlyCommand(argv: readonly string[]): ReadOnlyCommand {
  const { flags, ofSource } = separateFlags(argv);
  const { flags: sourceFlags, givenEmpty } = parseArguments(READ_ONLY_FLAGS, ofSource);
  if (sourceFlags['read-only'] === '')
    throw badArguments('--read-only needs a snapshot or a data directory');
  const [empty] = givenEmpty;
  if (empty !== undefined) throw badArguments(`--${empty} must not be empty`);
  return { sourceFlags, flags };
}

/**
 * Sorts the words of the command line into the server's flags and {@link READ_ONLY_FLAGS}. The
 * latter are rewritten as `--name=value`, because users may write a server's flags with a single
 * dash, which `parseArguments` would not understand.
 * @throws CommandFailure
 */
function separateFlags(argv: readonly string[]): { flags: string[]; ofSource: string[] } {
  const flags: string[] = [];
  const ofSource: string[] = [];
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    const [, spelling = '', attached] = /^--?([\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (REFUSED_FLAGS.includes(spelling))
      throw badArguments(`--read-only cannot be used with --${spelling}`);
    const name = declaredName(READ_ONLY_FLAGS, spelling);
    if (name === undefined) {
      flags.push(word);
      continue;
    }
    const value = attached ?? (name === 'without-auth' ? 'true' : (argv[++at] ?? ''));
    if (name === 'rev' && !/^[1-9]\d{0,14}$/.test(value))
      throw badArguments(`--${spelling} ${value} is not a revision`);
    ofSource.push(`--${spelling}=${value}`);
  }
  return { flags, ofSource };
}

/**
 * Returns the command line of the server: defaults, then the user's flags, then the settings that
 * the copy requires. If a flag is repeated, the last value counts.
 */
function serverArguments(flags: readonly string[], dataDirectory: string): string[] {
  const isGiven = (name: string) => flags.some((flag) => flag.replace(/^--?/, '').startsWith(name));
  const defaults: string[] = [];
  // Like etcd, the server refuses `--listen-client-urls` without `--advertise-client-urls`.
  const listenUrls = flagValue(flags, 'listen-client-urls');
  if (listenUrls !== undefined && !isGiven('advertise-client-urls'))
    defaults.push(`--advertise-client-urls=${listenUrls}`);
  if (!isGiven('log-level')) defaults.push('--log-level=error');
  // -1 turns the quota off: the data is to be shown however large it is.
  if (!isGiven('quota-backend-bytes')) defaults.push('--quota-backend-bytes=-1');
  return [
    ...defaults,
    ...flags,
    `--name=${NAME}`,
    `--data-dir=${dataDirectory}`,
    '--unsafe-no-fsync',
  ];
}

/** Returns the value of a flag, which follows after `=` or in the next word. */
function flagValue(flags: readonly string[], name: string): string | undefined {
  for (const [at, flag] of flags.entries()) {
    const word = flag.replace(/^--?/, '');
    if (word === name) return flags[at + 1];
    if (word.startsWith(`${name}=`)) return word.slice(name.length + 1);
  }
  return undefined;
}

/**
 * Serves etcd's API on a copy of the data in a temporary directory, until a signal ends the server.
 * @throws CommandFailure if the data cannot be read; ShortfallError at the end if it is damaged
 */
export async function serveReadOnly(
  { flags, sourceFlags }: ReadOnlyCommand,
  host: ServeHost,
  terminal: Terminal,
): Promise<ServeEnd> {
  const { 'read-only': source, 'without-auth': withoutAuth } = sourceFlags;
  const state = chosenState(sourceFlags);
  const options = {
    terminal,
    flags: sourceFlags,
    format: 'simple' as const,
    state,
    readsRevisions: true,
  };
  const { planCluster } = await import('../../../member/bootstrap/new-member.js');
  const { runServe } = await import('../../../server/serve.js');
  const { parseServerConfig } = await import('../../../server/config/parse-server-config.js');
  const { privatePorts } = await import('../../../server/private-ports.js');
  const temporary = await temporaryDirectory('etcdkit-read-only-');
  const progress = new ProgressLine(terminal, nodeClock, `copying ${source}`);
  try {
    const onProgress = (done: number, total: number) => progress.update(done, total);
    const cluster = planCluster({
      name: NAME,
      peerUrls: new Map([[NAME, PEER_URLS]]),
      advertisedPeerUrls: PEER_URLS,
      token: 'etcdkit-read-only',
    });
    const directory = temporary.path;
    const request = { atRevision: state.revision, withoutAuth, directory, cluster, onProgress };
    const sourceRequest = namedSource(source, options);
    const copied = await withSource(sourceRequest, async (opened) => {
      const { path, shortfalls } = await stateOfSource(opened, 'etcdkit', state.revision);
      const ofUsers = withoutAuth ? [] : (opened.backup?.usersShortfalls ?? []);
      requireNoShortfall([...shortfalls, ...ofUsers], 'nothing is served');
      const made = await copyData({ ...request, source: path, logger: silentLogger }).catch(
        (error: unknown) => {
          const message = `${source}: ${errorMessage(error)}`;
          throw new CommandFailure(ExitCode.Error, message, { cause: error });
        },
      );
      // Report damage under the name that the user has typed, not that of an unpacked temporary
      // file.
      const named = (file: string) => (file === path ? source : file);
      const damage = made.damage.map((each) => ({ ...each, file: named(each.file) }));
      return { ...made, damage, privacy: await privacyOf(opened, sourceRequest) };
    });
    progress.end();
    for (const { file, reason } of copied.damage) terminal.error(`${file}: ${reason}\n`);
    const shown = `${source} at revision ${copied.revision}`;
    const argv = serverArguments(flags, copied.dataDirectory);
    const parsed = parseServerConfig(argv, {}, host.readFile);
    // If the flags are invalid, `runServe` says so and serves nothing.
    const admitConnection =
      parsed.kind === 'exit'
        ? undefined
        : await privatePorts({
            privacy: copied.privacy,
            config: parsed.config,
            requiresLogin: copied.requiresLogin ? () => true : undefined,
            advice: OTHER_WAYS_IN,
            onRefusal: (text) => terminal.error(`Warning: ${text}\n`),
          });
    const end = await runServe(argv, {
      ...host,
      admitConnection,
      // Ignore the environment: variables such as ETCD_WAL_DIR point to another server's data.
      environment: {},
      readOnlyReason: `this server is read-only: it shows ${shown}`,
      onServing: (addresses) =>
        terminal.error(`serving ${shown} on ${addresses.join(', ')}, read-only\n`),
    });
    requireNoShortfall(copied.damage.map(damageShortfall), 'the data that was served may be wrong');
    return end;
  } finally {
    progress.end();
    await temporary.remove();
  }
}
