import { boolFlag } from '../../base/flags/declaration.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { ApiServer } from '../../tools/kubernetes/objects/api-server.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { namesCluster } from '../../tools/sources/endpoint-text.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import type { CommandLine } from '../frame/args/flag-set.js';
import { CONFIRM_FLAGS, TO_FLAG } from '../frame/args/grammar.js';
import type { Session } from '../frame/connection/session.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { sourceWords } from '../sources/source-words.js';
import { clusterFlags } from './undo-command.js';

/** The flags of the commands that write many keys. */
export const WRITE_FLAGS = {
  overwrite: boolFlag('also overwrite keys that were changed since'),
  'without-leases': boolFlag(
    'write keys whose lease is gone without a lease, so that they stay until they are deleted',
  ),
  ...TO_FLAG,
  ...CONFIRM_FLAGS,
};

/** The cluster that a command changes, and how the command reports. */
export interface WriteTarget {
  readonly client: Client;
  readonly cluster: KeySource;
  readonly callOptions: () => CallOptions;
  /** The flags with which another command reaches the cluster, and decodes its values. */
  readonly connection: readonly string[];
  /** The flags with which it reads the same history. */
  readonly sourceFlags: readonly string[];
  readonly decoding: DecodeOptions;
  readonly apiServer: ApiServer | undefined;
  readonly isDryRun: boolean;
  /** Whether the user has answered all questions with `--yes`. */
  readonly isConfirmed: boolean;
  readonly overwrites: boolean;
  readonly addsDependencies: boolean;
  readonly lostLeases: 'skip' | 'drop' | 'grant';
  readonly settleMillis: number;
  readonly terminal: Terminal;
  readonly isJson: boolean;
  readonly write: (text: string) => Promise<void>;
}

/**
 * Reads those flags of the write operation that a command has.
 * @param session that of the target, see `Session.at`
 * @param scope keys that the user may read
 * @throws CommandFailure, ToolError if the context is read-only
 */
export async function writeTarget(
  session: Session,
  input: CommandLine,
  terminal: Terminal,
  scope?: SourceRange,
): Promise<WriteTarget> {
  const { flags } = input;
  const place = String(flags.into || flags.to || '');
  const isDryRun = flags['dry-run'] === true;
  if (!isDryRun) session.requireWritable();
  const client = await session.client();
  const callOptions = () => session.deadline();
  // The kubeconfig of the environment may be that of any cluster, and is never used.
  const kubeconfig = String(
    ('kubeconfig' in flags && (flags.kubeconfig || session.context?.kubeconfig)) || 'none',
  );
  // The warning makes users unset the variable. The undo must not turn to the context's cluster then.
  const endpoints = session.endpoints.join();
  const isDiverted =
    session.context !== undefined &&
    endpoints === terminal.environment.ETCDCTL_ENDPOINTS &&
    endpoints !== String(session.context.endpoints) &&
    namesCluster(endpoints);
  const connection = clusterFlags(input);
  if (place || isDiverted) connection.push(`--to=${place || endpoints}`);
  if (isDiverted && kubeconfig !== 'none' && !flags.kubeconfig)
    connection.push(`--kubeconfig=${kubeconfig}`);
  return {
    client,
    cluster: new ClusterSource({
      client,
      callOptions,
      scope,
      name: place || endpoints,
    }),
    callOptions,
    connection,
    sourceFlags: sourceWords(input),
    decoding: await decodeOptions(flags),
    apiServer:
      kubeconfig === 'none'
        ? undefined
        : await (await import('./kubectl.js')).apiServerOf(kubeconfig, terminal),
    isDryRun,
    isConfirmed: flags.yes === true,
    overwrites: flags.overwrite === true,
    addsDependencies: flags['with-dependencies'] === true,
    lostLeases: flags['with-leases'] ? 'grant' : flags['without-leases'] ? 'drop' : 'skip',
    settleMillis: Number(flags.settle ?? 0),
    terminal,
    isJson: flags['write-out'] === 'json',
    async write(text) {
      terminal.out(text);
      await terminal.outDrained?.();
    },
  };
}
