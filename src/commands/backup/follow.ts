import { offerNativeCrc32c } from '../../base/crc32c.js';
import { errorMessage } from '../../base/errors.js';
import { valueFlag } from '../../base/flags/declaration.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { COMPRESSION_FLAG } from '../../cli/backup/compression-flag.js';
import { KEEP_FLAG, keepRules } from '../../cli/backup/keep-flag.js';
import { METRICS_FLAG } from '../../cli/backup/metrics-flag.js';
import { savedText } from '../../cli/backup/saved-text.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import type { Session } from '../../cli/frame/connection/session.js';
import { abortedBySignals } from '../../cli/frame/terminal/interruption.js';
import { ENCRYPTION_FLAGS, encryptionKeysOf } from '../../cli/sources/key-flags.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { FollowStatus } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Outcome } from '../../tools/backup/backup-metrics.js';
import { type Compression, compressionOf } from '../../tools/backup/compression-kind.js';
import type { EncryptionKeys } from '../../tools/backup/encryption-keys.js';
import type { Manifest } from '../../tools/backup/manifest.js';
import { OutcomeRecorder } from '../../tools/backup/outcome-recorder.js';
import type { KeepRule } from '../../tools/backup/retention.js';
import type { FollowerEvent } from '../../tools/backup/segments/follower-options.js';
import type { BackupStore } from '../../tools/backup/store.js';

const FLAGS = {
  to: valueFlag(
    'string',
    '',
    'where to store the changes: a directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX?account=NAME or gs://BUCKET/PREFIX',
  ),
  interval: valueFlag(
    'duration',
    '10s',
    'how long to collect changes before they are stored; this much can be lost with the cluster',
  ),
  'give-up-after': valueFlag(
    'duration',
    '15m',
    'exit with an error if no changes could be stored for this long (0 to keep trying)',
  ),
  ...COMPRESSION_FLAG,
  ...KEEP_FLAG,
  ...METRICS_FLAG,
  ...ENCRYPTION_FLAGS,
};

/** What a full backup needs. */
interface Plan {
  readonly session: Session;
  readonly store: BackupStore;
  readonly compression: Compression;
  readonly keys: EncryptionKeys | undefined;
  readonly rules: readonly KeepRule[] | undefined;
  readonly metrics: OutcomeRecorder;
}

/**
 * `backup follow`, which only etcdkit has: stores all changes so that any state can be restored.
 */
export default class BackupFollow extends ClientCommand<typeof FLAGS> {
  static override summary = 'Stores all changes of a cluster, to restore it as of any time';
  static override description =
    'Watches the cluster and adds all changes to the last full backup, until it is stopped. backup restore --time and --rev then restore any state. Makes a full backup if there is none, after a compaction or a long pause that left a gap, and when the changes take more space than the last one. Goes on after failures of the cluster and of the store, and exits with an error if they last longer than --give-up-after.';
  static override usage = 'backup follow --to <directory or bucket URL>';
  static override examples = ['<%= config.bin %> backup follow --to backups --keep 1d:14'];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  #hasWarned = false;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    if (flags.to === '' || flags.to === '-' || positionals.length > 0) {
      const message =
        'backup follow requires --to=DIRECTORY (or --to=s3://BUCKET/PREFIX) and takes no arguments';
      throw new CommandFailure(ExitCode.BadArguments, message);
    }
    if (flags.interval <= 0) {
      throw new CommandFailure(ExitCode.BadArguments, '--interval must be above 0');
    }
    if (flags['give-up-after'] < 0) {
      throw new CommandFailure(ExitCode.BadArguments, '--give-up-after must not be negative');
    }
    this.requireFormat('simple', 'json');
    const rules = await keepRules(flags.keep);
    offerNativeCrc32c(loadNativeCrc32c);
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    const { openStore } = await import('../../tools/backup/open-store.js');
    const { Follower } = await import('../../tools/backup/segments/follower.js');
    const { callFailure } = await import('../../cli/frame/connection/session.js');
    const { GaveUpError } = await import('../../tools/backup/segments/outage.js');
    const { encryptionWarning } = await import('../../tools/backup/run-backup.js');
    const metrics = new OutcomeRecorder(flags['metrics-file'], (problem) => this.#log(problem));
    await this.withSession(async (session) => {
      try {
        const keys = await encryptionKeysOf(flags, this.terminal);
        const store = await openStore(flags.to);
        const client = await session.client();
        const plan = {
          session,
          store,
          compression: compressionOf(flags.compression),
          keys,
          rules,
          metrics,
        };
        requireAllRevisions((await client.maintenance.status(session.deadline())).follow);
        await store.prepare();
        this.#warn(await encryptionWarning(store, keys));
        await new Follower({
          client,
          store,
          clock: nodeClock,
          keys,
          backUp: (signal) => this.#backUp(plan, signal),
          callOptions: () => session.deadline(),
          intervalMillis: flags.interval,
          giveUpMillis: flags['give-up-after'],
          onEvent: (event) => this.#tell(event, store),
          onOutcome: (isSuccess) => metrics.record('follow', isSuccess ? success() : undefined),
          signal: abortedBySignals(),
        }).run();
      } catch (error) {
        metrics.record('follow', undefined);
        const cause = error instanceof GaveUpError ? error.cause : error;
        const failure =
          cause instanceof RpcError
            ? callFailure(cause, ExitCode.BadConnection)
            : backupFailure(cause);
        if (!(error instanceof GaveUpError)) throw failure;
        const exitCode = failure instanceof CommandFailure ? failure.exitCode : ExitCode.Error;
        const hint = '--give-up-after sets how long backup follow keeps trying';
        throw new CommandFailure(exitCode, error.message, { cause, hint });
      } finally {
        await metrics.flush();
      }
    });
  }

  /** Makes a full backup, and removes the backups that no retention rule keeps. */
  async #backUp(
    { session, store, compression, keys, rules, metrics }: Plan,
    signal: AbortSignal,
  ): Promise<Manifest> {
    const { makeBackup } = await import('../../tools/backup/make-backup.js');
    const { chooseSource } = await import('../../cli/backup/source-choice.js');
    const own = session.another();
    const { manifest, laterFailures } = await makeBackup({
      store,
      compression,
      keys,
      rules,
      signal,
      environment: this.terminal.environment,
      source: () => chooseSource(own),
      onEvent: (event) => this.#warn(event.kind === 'warning' ? event.warning : undefined),
      record: (outcome) => metrics.record('backup', outcome),
    }).finally(() => own.close());
    for (const error of laterFailures) this.#log(errorMessage(error));
    return manifest;
  }

  #warn(warning: string | undefined): void {
    if (warning === undefined || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#log(`Warning: ${warning}`);
  }

  #log(line: string): void {
    this.terminal.error(`${line}\n`);
  }

  #tell(event: FollowerEvent, store: BackupStore): void {
    if (event.kind === 'problem') {
      this.#log(event.problem);
    } else if (this.requireFormat('simple', 'json') === 'json') {
      this.terminal.out(`${JSON.stringify(event)}\n`);
    } else if (event.kind === 'backup') {
      this.terminal.out(savedText(store, event.manifest));
    } else if (event.kind === 'following') {
      this.terminal.out(`Storing all changes after revision ${event.revision}\n`);
    }
  }
}

/** In a cluster that follows only some keys, each gap in the revisions would start a full backup. */
function requireAllRevisions(follow: FollowStatus | undefined): void {
  if (follow === undefined || follow.phase === 'promoted' || follow.prefixes.length === 0) return;
  const message = 'this cluster follows some keys of another, so its revisions have gaps';
  const hint = `Until the promotion, run backup follow on ${follow.endpoints.join(',')}, or use backup run here.`;
  throw new CommandFailure(ExitCode.Error, message, { hint });
}

function success(): Outcome {
  const endedAt = nodeClock.wallMillis();
  return { endedAt, isSuccess: true, durationMillis: undefined, bytes: undefined };
}
