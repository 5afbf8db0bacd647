import { resolve } from 'node:path';
import type { SourceKind } from '../../tools/doctor/examination/examine-source.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import type { CommandLine } from '../args/flag-set.js';
import { CONNECTION_FLAGS } from '../catalog/global-flags.js';
import type { Session } from '../connection/session.js';
import { targetFlags, withEndpoints } from '../connection/target-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { fromFile, inCluster, type TakeBackCommands } from './take-back.js';

/* How the command lines on the page name the cluster and the files that `ui` was given. */

/**
 * Flags whose values are paths. The command lines that the page offers for taking changes back
 * repeat these flags, so that they read the same files as `ui`.
 */
const FILE_FLAGS = ['wal-dir', 'identity', 'passphrase-file', 'encryption-provider-config'];

export interface NamedSources {
  readonly session: Session;
  /** The argument and the values of `--from`. If one of them is a cluster, it comes first. */
  readonly locations: readonly string[];
  /** The names of the flags that a command line may repeat. */
  readonly given: ReadonlySet<string>;
}

/**
 * If the first source is `context:NAME`, the command lines on the page name that context, in place
 * of the connection flags that `ui` was given.
 */
export async function namedSources(
  own: Session,
  locations: readonly string[],
  given: ReadonlySet<string>,
): Promise<NamedSources> {
  const [first = ''] = locations;
  const session = contextNameIn(first) === undefined ? own : await own.at(first);
  if (session === own) return { session, locations, given };
  const repeated = new Set([...given, 'context']);
  for (const name of CONNECTION_FLAGS) repeated.delete(name);
  return { session, locations: locations.with(0, session.endpoints.join()), given: repeated };
}

interface TakeBackOptions extends Pick<CommandLine, 'flags'>, Pick<Terminal, 'environment'> {
  readonly timelineFlags: () => readonly string[];
}

/** Returns the builder of the command lines that take changes back. */
export function takeBackCommands(
  { session, locations, given }: NamedSources,
  kind: SourceKind,
  { flags, environment, timelineFlags }: TakeBackOptions,
): TakeBackCommands {
  const files = FILE_FLAGS.filter((flag) => given.has(flag)).flatMap((flag) =>
    [flags[flag]].flat().map((path) => `--${flag}=${resolve(String(path))}`),
  );
  const isCluster = kind === 'cluster';
  const [name] = locations;
  const sources = locations
    .slice(isCluster ? 1 : 0)
    .map((each) => `--from=${each.includes('://') ? each : resolve(each)}`);
  const line = { flags: session.values, given };
  const named = isCluster && name !== undefined ? withEndpoints(line, name) : line;
  const target = { connection: targetFlags(named, environment), timelineFlags };
  return (isCluster ? inCluster : fromFile)(target, [...sources, ...files]);
}
