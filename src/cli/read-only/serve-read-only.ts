import { errorMessage } from '../../base/errors.js';
import { silentLogger } from '../../base/logger.js';
import { nodeClock } from '../../platform/node-clock.js';
import { temporaryDirectory } from '../../platform/temporary-directory.js';
import type { ServeEnd, ServeHost } from '../../server/serve.js';
import { parseArguments } from '../args/flag-set.js';
import type { FlagValues } from '../args/flags.js';
import { namedSource, withLocalPath } from '../backup/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../backup/source-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import { ProgressLine } from '../progress-line.js';
import type { Terminal } from '../terminal.js';

const NAME = 'default';
/** Never used: the server has no peers. */
const PEER_URLS = ['http://127.0.0.1:2380'];

/**
 * Flags that are refused because they would point the server at different data, or would replace
 * the cluster recorded in the served data.
 */
const REFUSED_FLAGS = ['config-file', 'data-dir', 'wal-dir', 'force-new-cluster'];

/** A command line with `--read-only`. */
export interface ReadOnlyCommand {
  readonly source: string;
  readonly atRevision: number | undefined;
  readonly withoutAuth: boolean;
  readonly sourceFlags: FlagValues<typeof SOURCE_FLAGS>;
  /** The remaining flags, which are passed to the server. */
  readonly flags: readonly string[];
}

/**
 * Separates the flags that are specific to `--read-only` from the ordinary server flags.
 * @throws CommandFailure
 */
export function readOnlyCommand(argv: readonly string[]): ReadOnlyCommand {
  const flags: string[] = [];
  const ofSource: string[] = [];
  const values = new Map<string, string>();
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    const [, name = '', value] = /^--?([\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (REFUSED_FLAGS.includes(name)) values.set('refused', name);
    if (name === 'without-auth') values.set(name, value ?? 'true');
    else if (name === 'read-only' || name === 'at-rev') values.set(name, value ?? argv[++at] ?? '');
    else if (Object.hasOwn(SOURCE_FLAGS, name))
      ofSource.push(`--${name}=${value ?? argv[++at] ?? ''}`);
    else flags.push(word);
  }
  const source = values.get('read-only') ?? '';
  const refused = values.get('refused');
  if (refused !== undefined) throw badArguments(`--read-only cannot be used with --${refused}`);
  if (source === '') throw badArguments('--read-only needs a snapshot or a data directory');
  const revision = values.get('at-rev');
  if (revision !== undefined && !/^[1-9]\d{0,14}$/.test(revision)) {
    throw badArguments(`--at-rev ${revision} is not a revision`);
  }
  const parsed = parseArguments(SOURCE_FLAGS, ofSource);
  const [empty] = parsed.givenEmpty;
  if (empty !== undefined) throw badArguments(`--${empty} must not be empty`);
  return {
    source,
    atRevision: revision === undefined ? undefined : Number(revision),
    withoutAuth: values.get('without-auth') === 'true',
    sourceFlags: parsed.flags,
    flags,
  };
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
 * @throws CommandFailure if the data cannot be read
 */
export async function serveReadOnly(
  { source, flags, sourceFlags, atRevision, withoutAuth }: ReadOnlyCommand,
  host: ServeHost,
  terminal: Terminal,
): Promise<ServeEnd> {
  const state = chosenState(sourceFlags, atRevision);
  const options = { terminal, flags: sourceFlags, format: 'simple', state, readsRevisions: true };
  const { copyData } = await import('../../sources/read-only-copy.js');
  const { planCluster } = await import('../../member/bootstrap/new-member.js');
  const { runServe } = await import('../../server/serve.js');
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
    const copied = await withLocalPath(namedSource(source, options), async (path) => {
      const made = await copyData({ ...request, source: path, logger: silentLogger }).catch(
        (error: unknown) => {
          const message = `${source}: ${errorMessage(error)}`;
          throw new CommandFailure(ExitCode.Error, message, { cause: error });
        },
      );
      const named = (file: string) => (file === path ? source : file);
      return { ...made, damage: made.damage.map((each) => ({ ...each, file: named(each.file) })) };
    });
    progress.end();
    for (const { file, reason } of copied.damage) terminal.error(`${file}: ${reason}\n`);
    const shown = `${source} at revision ${copied.revision}`;
    const given = (name: string) => flags.some((flag) => flag.replace(/^--?/, '').startsWith(name));
    const listenUrls = flagValue(flags, 'listen-client-urls');
    const advertises = listenUrls === undefined || given('advertise-client-urls');
    const argv = [
      ...(advertises ? [] : [`--advertise-client-urls=${listenUrls}`]),
      ...(given('log-level') ? [] : ['--log-level=error']),
      ...(given('quota-backend-bytes') ? [] : ['--quota-backend-bytes=-1']),
      ...flags,
      `--name=${NAME}`,
      `--data-dir=${copied.dataDirectory}`,
      '--listen-peer-urls=http://127.0.0.1:0',
      '--unsafe-no-fsync',
    ];
    return await runServe(argv, {
      ...host,
      // Ignore the environment: variables such as ETCD_WAL_DIR point to another server's data.
      environment: {},
      readOnlyReason: `this server is read-only: it shows ${shown}`,
      onServing: (addresses) =>
        terminal.error(`serving ${shown} on ${addresses.join(', ')}, read-only\n`),
    });
  } finally {
    progress.end();
    await temporary.remove();
  }
}
