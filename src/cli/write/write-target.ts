import { boolFlag } from '../../base/flags/declaration.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { ApiServer } from '../../tools/kubernetes/objects/api-server.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import type { ApplyOptions } from '../../tools/write/apply-plan.js';
import { WriteCheck } from '../../tools/write/write-check.js';
import { policyOf, type WritePolicy } from '../../tools/write/write-policy.js';
import type { CommandLine } from '../args/flag-set.js';
import { CONFIRM_FLAGS, TO_FLAG } from '../args/grammar.js';
import { requireAtMostOne } from '../args/time-flags.js';
import type { Session } from '../connection/session.js';
import { objectFlags, targetFlags, typedFlags } from '../connection/target-flags.js';
import { decodeOptions } from '../decoding/decode-flags.js';
import { sourceWords } from '../sources/source-words.js';
import type { Terminal } from '../terminal/terminal.js';
import { undoTimeline } from './undo-timeline.js';

/*
 * `import`, `undelete`, `revert`, `cp`, `mv` and others all need the same things: a connection to
 * the cluster that they change, the values of flags such as `--dry-run` and `--overwrite`, and a
 * way to print. This file gathers these into a `WriteTarget`, which the commands pass on.
 */

/** Accepts a source that may lack keys or changes. */
export const INCOMPLETE_FLAG = {
  'allow-incomplete': boolFlag('write what the source has, although it may lack keys or changes'),
};

/** Each of these accepts one shortfall that otherwise stops a command before its first write. */
export const SKIP_FLAGS = {
  'keep-existing': boolFlag('leave keys that are in conflict as they are, and write the others'),
  'skip-lost-leases': boolFlag('leave out keys whose lease is gone, and write the others'),
};

/** The flags of the commands that write many keys. */
export const WRITE_FLAGS = {
  overwrite: boolFlag('also overwrite keys that were changed since'),
  'without-leases': boolFlag(
    'write keys whose lease is gone without a lease, so that they stay until they are deleted',
  ),
  ...SKIP_FLAGS,
  ...TO_FLAG,
  ...CONFIRM_FLAGS,
};

const LEASE_FLAGS = {
  'with-leases': 'grant',
  'without-leases': 'drop',
  'skip-lost-leases': 'skip',
} as const;

/** The cluster that a command changes, and how the command reports. */
export interface WriteTarget
  extends Pick<ApplyOptions, 'check' | 'undoTimeline' | 'showsUndo'>,
    WritePolicy {
  readonly client: Client;
  readonly cluster: KeySource;
  readonly callOptions: () => CallOptions;
  /** The flags with which another command reaches the cluster, and decodes its values. */
  readonly connection: readonly string[];
  /** The flags, such as `--from`, with which another command reads the same history. */
  readonly sourceFlags: readonly string[];
  readonly decoding: DecodeOptions;
  readonly apiServer: ApiServer | undefined;
  readonly isDryRun: boolean;
  /** Whether the user has answered all questions with `--yes`. */
  readonly isConfirmed: boolean;
  readonly addsDependencies: boolean;
  readonly settleMillis: number;
  readonly terminal: Terminal;
  readonly isJson: boolean;
  /** Writes to stdout, and waits if that is full. */
  readonly write: (text: string) => Promise<void>;
}

/**
 * Connects to the cluster that a command changes, and reads the flags that such commands share. A
 * flag that the command does not have gets its default.
 * @param session the session of that cluster, see `Session.at`
 * @param scope keys that the user is known to be allowed to read, for requests that need some key
 * @throws CommandFailure, ToolError if the context is read-only
 */
export async function writeTarget(
  session: Session,
  input: CommandLine,
  terminal: Terminal,
  scope?: SourceRange,
): Promise<WriteTarget> {
  const { flags } = input;
  const place = String(flags.to || '');
  const policy = writePolicy(input);
  const isDryRun = flags['dry-run'] === true;
  if (!isDryRun) session.requireWritable();
  const client = await session.client();
  const callOptions = () => session.deadline();
  // $KUBECONFIG and ~/.kube/config may belong to any cluster, so only a named kubeconfig is used.
  const kubeconfig = String(
    ('kubeconfig' in flags && (flags.kubeconfig || session.context?.kubeconfig)) || 'none',
  );
  // With these flags a printed command, such as the undo, reaches the same cluster.
  // A second address gets a typed login only as long as no flag names a first one.
  const address = place
    ? [...typedFlags(input), `--to=${place}`]
    : targetFlags(input, terminal.environment);
  const connection = [...address, ...objectFlags(input)];
  return {
    client,
    cluster: new ClusterSource({
      client,
      callOptions,
      scope,
      name: place || session.endpoints.join(),
      onNotice: (line) => terminal.error(`${line}\n`),
    }),
    callOptions,
    connection,
    undoTimeline: () => undoTimeline(session, client, terminal),
    showsUndo: flags['write-out'] === 'json' || terminal.errorIsTerminal,
    sourceFlags: sourceWords(input),
    decoding: await decodeOptions(flags, () => session.decryptionKeys()),
    apiServer:
      kubeconfig === 'none'
        ? undefined
        : await (await import('./kubectl.js')).apiServerOf(kubeconfig, terminal),
    isDryRun,
    check: isDryRun ? new WriteCheck(client, callOptions) : undefined,
    isConfirmed: flags.yes === true,
    ...policy,
    addsDependencies: flags['with-dependencies'] === true,
    settleMillis: Number(flags.settle ?? 0),
    terminal,
    isJson: flags['write-out'] === 'json',
    async write(text) {
      terminal.out(text);
      await terminal.outDrained?.();
    },
  };
}

/** @throws CommandFailure if the flags contradict each other */
function writePolicy({ flags, given }: CommandLine): WritePolicy {
  const isSet = (name: string): boolean => flags[name] === true;
  requireAtMostOne(
    new Set([...given].filter(isSet)),
    ['overwrite', 'keep-existing'],
    Object.keys(LEASE_FLAGS),
  );
  const chosen = Object.entries(LEASE_FLAGS).find(([name]) => isSet(name))?.[1];
  return policyOf({
    overwrite: isSet('overwrite'),
    keepExisting: isSet('keep-existing'),
    takeLeased: isSet('take-leased'),
    deleteCreated: isSet('delete-created'),
    allowIncomplete: isSet('allow-incomplete'),
    // `--with-leases=false` turns the default for another cluster off.
    lostLeases: chosen ?? (given.has('with-leases') ? 'stop' : undefined),
  });
}
