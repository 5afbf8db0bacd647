import { offerNativeCrc32c } from '../../base/crc32c.js';
import { valueFlag } from '../../base/flags/declaration.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import {
  contextOf,
  onlyStoreOf,
  protectsStore,
  readOnlyRefusal,
} from '../../cli/backup/backup-context.js';
import { backupFailure } from '../../cli/backup/backup-failure.js';
import { backupSettingsOf } from '../../cli/backup/backup-settings.js';
import { COMPRESSION_FLAG } from '../../cli/backup/compression-flag.js';
import { DRILL_FLAG } from '../../cli/backup/drill-flag.js';
import { INCLUDE_FLAGS } from '../../cli/backup/include-flags.js';
import { KEEP_FLAGS, retentionOf } from '../../cli/backup/keep-flags.js';
import { METRICS_FLAG } from '../../cli/backup/metrics-flag.js';
import { drillRemarks, eventText } from '../../cli/backup/run-report.js';
import { chooseSource } from '../../cli/backup/source-choice.js';
import { QUIET_FLAG, warningsTo } from '../../cli/backup/store-arguments.js';
import { V2_FLAG } from '../../cli/backup/v2-flag.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';
import { ENCRYPTION_FLAGS } from '../../cli/sources/key-flags.js';
import { abortedBySignals } from '../../cli/terminal/interruption.js';
import { RpcError } from '../../protocol/proto/errors.js';
import {
  type FollowEvent,
  followCluster,
  GaveUpError,
} from '../../tools/backup/making/follow-cluster.js';
import type { BackupStore } from '../../tools/stores/store.js';

const FLAGS = {
  to: valueFlag(
    'string',
    '',
    'where to store the changes: a directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX?account=NAME or gs://BUCKET/PREFIX (default: the store of --context)',
    { ifRepeated: 'refuse' },
  ),
  interval: valueFlag(
    'duration',
    '10s',
    'how long to collect changes before they are stored; if the cluster is lost, so are the changes not yet stored',
  ),
  'give-up-after': valueFlag(
    'duration',
    '15m',
    'exit with an error if no changes could be stored for this long (0 to keep trying)',
  ),
  ...INCLUDE_FLAGS,
  ...DRILL_FLAG,
  ...COMPRESSION_FLAG,
  ...KEEP_FLAGS,
  ...V2_FLAG,
  ...QUIET_FLAG,
  ...METRICS_FLAG,
  ...ENCRYPTION_FLAGS,
};

/**
 * `backup follow`, which only etcdkit has: watches a cluster until it is stopped, and stores each
 * change beside the last full backup, so that the cluster can be restored as of any revision or
 * time.
 */
export default class BackupFollow extends ClientCommand<typeof FLAGS> {
  static override summary = 'Runs a continuous backup for point-in-time recovery';
  static override description =
    'Watches the cluster and writes every change to incremental backups on top of the last full backup, until it is stopped. Use "backup restore --time" or "--rev" for point-in-time recovery. --keep-within sets the retention period.\n\nTakes a full backup daily, and also when none exists or it is lost, when users, roles or members change, when a compaction or a long pause has left a gap, and when the incremental backups outgrow the last full one. The files of --include and --include-control-plane are stored with each full backup, and again when one changes.\n\nRetries when the cluster or the backup storage fails, and exits with an error after --give-up-after. On SIGTERM it stores all that the cluster has committed until then. If that takes more than 25 seconds, or the cluster does not answer, it exits with 7.';
  static override knownAs = ['backup watch|stream|continuous [DIR] => --to DIR'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'backup follow --to <directory or bucket URL>';
  static override examples = [
    '<%= config.bin %> backup follow --to backups --keep-within 14d',
    '# Also one backup of each of 12 months\n<%= config.bin %> backup follow --to backups --keep-within 14d --keep 1M:12',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const context = await contextOf(this.parsedArguments, this.terminal);
    const flags = { ...input.flags, to: input.flags.to || onlyStoreOf(context, '--to') };
    if (flags.to === '' || flags.to === '-' || input.positionals.length > 0) {
      const message =
        'backup follow requires --to=DIRECTORY (or --to=s3://BUCKET/PREFIX) and takes no arguments';
      throw badArguments(message);
    }
    if (flags.interval <= 0) throw badArguments('--interval must be above 0');
    if (flags['give-up-after'] < 0) throw badArguments('--give-up-after must not be negative');
    this.requireFormat();
    const retention = retentionOf(flags);
    if (retention !== undefined && (await protectsStore(context, flags.to)))
      throw readOnlyRefusal();
    offerNativeCrc32c(loadNativeCrc32c);
    await this.invocation.tuneForLongRun?.();
    const settings = { ...backupSettingsOf(flags, context, this.terminal), retention };
    await this.withSession((session) =>
      followCluster(session, settings, {
        metricsFile: flags['metrics-file'],
        connect: () => {
          const own = session.another();
          return { source: () => chooseSource(own), close: () => own.close() };
        },
        intervalMillis: flags.interval,
        giveUpMillis: flags['give-up-after'],
        stopSignal: abortedBySignals,
        onEvent: (event, store) => this.#tell(event, store),
        onWarning: warningsTo(this.terminal),
        onMetricsProblem: (problem) => this.terminal.error(`${problem}\n`),
      }).catch((error: unknown) => {
        throw followerFailure(error);
      }),
    );
  }

  #tell(event: FollowEvent, store: BackupStore): void {
    const quiet = this.parsedArguments.flags.quiet === true;
    if (event.kind === 'drilled') this.terminal.error(drillRemarks(event, quiet));
    if (event.kind === 'problem') {
      this.terminal.error(`${event.problem}\n`);
    } else if (this.requireFormat() === 'json') {
      // The result of a drill is in the manifest of the event `backup`.
      if (event.kind !== 'drilled') this.terminal.out(`${JSON.stringify(event)}\n`);
    } else if (quiet) {
      return;
    } else if (event.kind === 'backup') {
      this.terminal.out(eventText({ ...event, kind: 'saved' }, store));
    } else if (event.kind === 'files' || event.kind === 'drilled') {
      this.terminal.out(eventText(event, store));
    } else if (event.kind === 'following') {
      this.terminal.out(`Storing all changes after revision ${event.revision}\n`);
    } else if (event.kind === 'pruned') {
      const what = event.action === 'remove' ? 'the backup' : 'the changes after';
      this.terminal.out(`Removed ${what} ${event.backup}: ${event.reason}\n`);
    }
  }
}

/**
 * Returns the failure with which `backup follow` ends. If it has given up after a long outage, the
 * exit code is that of the error which caused the outage.
 */
function followerFailure(error: unknown): unknown {
  const cause = error instanceof GaveUpError ? error.cause : error;
  const failure =
    cause instanceof RpcError ? callFailure(cause, ExitCode.BadConnection) : backupFailure(cause);
  if (!(error instanceof GaveUpError)) return failure;
  const exitCode = failure instanceof CommandFailure ? failure.exitCode : ExitCode.Error;
  const hint = '--give-up-after sets how long backup follow keeps trying';
  return new CommandFailure(exitCode, error.message, { cause, hint });
}
