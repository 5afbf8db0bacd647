import { offerNativeCrc32c } from '../../base/crc32c.js';
import { errorMessage } from '../../base/errors.js';
import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import { Schedule } from '../../base/platform/time/schedule.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { momentOf, timeFlag } from '../../cli/args/time-flags.js';
import {
  contextOf,
  onlyStoreOf,
  protectsStore,
  readOnlyRefusal,
} from '../../cli/backup/backup-context.js';
import { failBackup } from '../../cli/backup/backup-failure.js';
import { backupSettingsOf } from '../../cli/backup/backup-settings.js';
import { COMPRESSION_FLAG } from '../../cli/backup/compression-flag.js';
import { DRILL_FLAG } from '../../cli/backup/drill-flag.js';
import { INCLUDE_FLAGS } from '../../cli/backup/include-flags.js';
import { KEEP_FLAGS, retentionOf } from '../../cli/backup/keep-flags.js';
import { METRICS_FLAG } from '../../cli/backup/metrics-flag.js';
import { backupPrinter, retryText } from '../../cli/backup/run-report.js';
import { SnapshotInput } from '../../cli/backup/snapshot-input.js';
import { chooseSource } from '../../cli/backup/source-choice.js';
import { QUIET_FLAG, warningsTo } from '../../cli/backup/store-arguments.js';
import { V2_FLAG } from '../../cli/backup/v2-flag.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { badArguments } from '../../cli/exit.js';
import { progressDisplay, withProgress } from '../../cli/reading.js';
import { ENCRYPTION_FLAGS } from '../../cli/sources/key-flags.js';
import { undoneBySignals } from '../../cli/terminal/interruption.js';
import {
  type BackupCaller,
  backUp,
  backUpOnSchedule,
  streamBackup,
  validTags,
} from '../../tools/backup/making/back-up.js';
import { isSnapshotFolder } from '../../tools/stores/snapshot-files.js';

const FLAGS = {
  to: valueFlag(
    'string',
    '',
    'where to store the backup: a directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX?account=NAME, gs://BUCKET/PREFIX, or - for standard output (default: the store of --context)',
    { ifRepeated: 'refuse' },
  ),
  from: valueFlag(
    'string',
    '',
    'verify and store this snapshot file, all snapshots in this folder, or - for standard input, instead of contacting a cluster',
    { ifRepeated: 'refuse', mayBeEmpty: false },
  ),
  'taken-at': timeFlag(
    "when the snapshot of --from was taken (default: the last Kubernetes heartbeat in it, or the file's timestamp)",
  ),
  ...INCLUDE_FLAGS,
  ...DRILL_FLAG,
  ...COMPRESSION_FLAG,
  ...KEEP_FLAGS,
  schedule: valueFlag(
    'string',
    '',
    'make a backup at each of these times until the program is stopped, as in a crontab: "0 * * * *" for every hour',
    { ifRepeated: 'refuse' },
  ),
  tag: valueFlag(
    'strings',
    '',
    'mark the backup, so that it stays until backup prune names this tag; can be repeated',
  ),
  ...V2_FLAG,
  ...QUIET_FLAG,
  ...METRICS_FLAG,
  ...ENCRYPTION_FLAGS,
};

const STDOUT = '-';

/** `backup run`, which only etcdkit has: makes backups. */
export default class BackupRun extends ClientCommand<typeof FLAGS> {
  static override summary = 'Takes a full backup of a cluster, once or on a schedule';
  static override description =
    'Takes a snapshot of a member, verifies it, and stores it compressed, with a manifest beside it. Given several endpoints, uses the first one that is up to date; if they serve different clusters, takes the one that most of them serve, and fails if there is a tie. A failure leaves no incomplete backup, and earlier backups stay as they are. With --schedule, runs until it is stopped, catches up on a missed backup, and retries a failed one. With --to=- the compressed snapshot goes to standard output, without a manifest.\n\n--drill runs a test restore before the data is encrypted, reads the stored files back, and records the result in the manifest. It needs no private key, and so cannot prove that someone has it; "backup verify --drill" does. A backup that fails its drill is kept and marked, no other is removed, and the exit code is 1.\n\nA snapshot alone does not restore a Kubernetes control plane: --include-control-plane adds the certificates and keys of the node. If a file cannot be read, the snapshot is still stored, and the command fails.';
  static override knownAs = [
    'backup DIR => --to DIR',
    'backup add|make|save|take|start|now|init [DIR] => --to DIR',
    'backup run DIR => --to DIR',
    'backup [PATH] -r|--repo|--to|--backup-dir=DIR => --to DIR',
    'init -r|--repo=DIR => --to DIR # The first backup creates the directory',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'backup run --to <directory or bucket URL>';
  static override examples = [
    '<%= config.bin %> backup run --to backups --keep 1h:24,1d:14,1M:12',
    '# The nightly job: encrypted and tested, with only a public key\n<%= config.bin %> backup run --to backups --recipients-file recipients.txt --drill --keep-last 30',
    '# A backup that the retention policy does not remove\n<%= config.bin %> backup run --to backups --tag pre-upgrade',
    '# All that a lost control-plane node needs\n<%= config.bin %> backup run --kubeadm --include-control-plane --recipients-file recipients.txt --to backups',
    '# A snapshot that k3s, RKE2 or Talos has made\n<%= config.bin %> backup run --from snapshot.db --to backups',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  /** The client logs nothing, because the command itself reports each endpoint that fails. */
  protected override readonly loggerName = undefined;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const context = await contextOf(this.parsedArguments, this.terminal);
    const flags = { ...input.flags, to: input.flags.to || onlyStoreOf(context, '--to') };
    if (flags.to === '' || input.positionals.length > 0) {
      const message =
        'backup run requires --to=DIRECTORY (or --to=s3://BUCKET/PREFIX, --to=-) and takes no arguments';
      throw badArguments(message);
    }
    const format = this.requireFormat();
    const retention = retentionOf(flags);
    const schedule = scheduleOf(flags.schedule);
    const tags = validTags(flags.tag);
    checkCombinations(flags, retention !== undefined);
    // A service that does not start is noticed. A job of cron may not be, so it makes its backup.
    const isProtected = retention !== undefined && (await protectsStore(context, flags.to));
    if (isProtected && schedule !== undefined) throw readOnlyRefusal();
    offerNativeCrc32c(loadNativeCrc32c);
    const { terminal } = this;
    const settings = {
      ...backupSettingsOf(flags, context, terminal),
      retention: isProtected ? undefined : retention,
      tags,
    };
    const caller: Omit<BackupCaller, 'origin'> = {
      metricsFile: flags['metrics-file'],
      abortable: undoneBySignals,
      ...backupPrinter(terminal, format === 'json', flags.quiet),
    };
    const requireRetention = (): void => {
      if (!isProtected) return;
      const { message: text, hint } = readOnlyRefusal();
      const verdict = 'the backup is saved, but the --keep flags are not applied';
      requireNoShortfall([{ kind: 'left-out', text, hint }], verdict);
    };
    const backUpOnce = async (origin: BackupCaller['origin']): Promise<void> => {
      await backUp(settings, { ...caller, origin }).catch(failBackup);
      requireRetention();
    };
    if (flags.from !== '') {
      const takenAt = momentOf(flags['taken-at'], '--taken-at')?.millis;
      const onProgress = progressDisplay(terminal, format);
      if (!(await isSnapshotFolder(flags.from))) {
        return backUpOnce(new SnapshotInput(flags.from, { givenMillis: takenAt }, { onProgress }));
      }
      if (takenAt !== undefined) throw badArguments('--taken-at dates one file, not a folder');
      const { importFolder } = await import('../../tools/backup/folders/folder-import.js');
      await importFolder(
        { folder: flags.from, to: flags.to },
        { onProgress },
        (path, modifiedMillis) => {
          const origin = new SnapshotInput(path, { modifiedMillis }, { onProgress });
          return backUp(settings, { ...caller, origin });
        },
      ).catch(failBackup);
      return requireRetention();
    }
    await this.withSession(async (session) => {
      const open = async (): ReturnType<typeof chooseSource> => {
        const source = await chooseSource(session);
        // A snapshot is so many buffers that V8 would collect its whole heap again and again. The
        // tuning comes this late because code that is loaded after it is not cached.
        if (schedule === undefined) await this.invocation.tuneForLongRun?.();
        return source;
      };
      const origin = { open, close: () => session.close() };
      if (flags.to === STDOUT) {
        await streamBackup(settings, {
          openMember: origin.open,
          write: (chunk) => this.write(chunk),
          onWarning: warningsTo(terminal),
          withProgress: (work) => withProgress(terminal, format, 'fetching snapshot', work),
        }).catch(failBackup);
      } else if (schedule === undefined) {
        await backUpOnce(origin);
      } else {
        const onFailure = (error: unknown, retryMillis?: number): void =>
          terminal.error(retryText(error, retryMillis));
        await this.invocation.tuneForLongRun?.();
        await backUpOnSchedule(settings, { ...caller, origin }, { schedule, onFailure }).catch(
          failBackup,
        );
      }
    });
  }
}

/** @throws CommandFailure */
function scheduleOf(text: string): Schedule | undefined {
  if (text === '') return undefined;
  try {
    return Schedule.parse(text);
  } catch (error) {
    throw badArguments(errorMessage(error), { cause: error });
  }
}

/** @throws CommandFailure */
function checkCombinations(flags: FlagValues<typeof FLAGS>, hasRetention: boolean): void {
  const needsStore =
    hasRetention || flags.tag.length > 0 || flags.schedule + flags['metrics-file'] !== '';
  if (flags.to === STDOUT && needsStore) {
    const message =
      '--tag, --keep, --schedule and --metrics-file need a directory or a bucket in --to';
    throw badArguments(message);
  }
  if (
    flags.to === STDOUT &&
    (flags.from || flags.include.length > 0 || flags['include-control-plane'])
  )
    throw badArguments(
      '--from, --include and --include-control-plane need a directory or a bucket in --to',
    );
  if (flags.to === STDOUT && flags.drill)
    throw badArguments('--drill needs a directory or a bucket in --to');
  if (flags.from !== '' && flags.schedule !== '')
    throw badArguments('--from cannot be used with --schedule');
  if (flags.from === '' && flags['taken-at'] !== '') throw badArguments('--taken-at needs --from');
}
