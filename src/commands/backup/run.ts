import { counted } from '../../base/counted.js';
import { offerNativeCrc32c } from '../../base/crc32c.js';
import { errorMessage } from '../../base/errors.js';
import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { formatGoMillis } from '../../base/go-format.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { contextOf, onlyStoreOf } from '../../cli/backup/backup-context.js';
import { type Destination, openDestination } from '../../cli/backup/backup-destination.js';
import { backupFailure } from '../../cli/backup/backup-failure.js';
import { COMPRESSION_FLAG } from '../../cli/backup/compression-flag.js';
import { INCLUDE_FLAGS } from '../../cli/backup/include-flags.js';
import { KEEP_FLAGS, retentionOf } from '../../cli/backup/keep-flags.js';
import { METRICS_FLAG } from '../../cli/backup/metrics-flag.js';
import { filesText, savedText } from '../../cli/backup/saved-text.js';
import { SnapshotInput } from '../../cli/backup/snapshot-input.js';
import { chooseSource } from '../../cli/backup/source-choice.js';
import { QUIET_FLAG } from '../../cli/backup/store-arguments.js';
import { badArguments, CommandFailure } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { momentOf, timeFlag } from '../../cli/frame/args/time-flags.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import type { Context } from '../../cli/frame/connection/contexts-file.js';
import type { Session } from '../../cli/frame/connection/session.js';
import { undoneBySignals } from '../../cli/frame/terminal/interruption.js';
import { ProgressLine } from '../../cli/frame/terminal/progress-line.js';
import { progressDisplay, withProgress } from '../../cli/reading.js';
import { ENCRYPTION_FLAGS, encryptionKeysOf } from '../../cli/sources/key-flags.js';
import { type Compression, compressionOf } from '../../tools/archives/compression-kind.js';
import { doubtFailure } from '../../tools/backup/doubt.js';
import {
  type BackupEvent,
  type BackupJob,
  makeBackup,
} from '../../tools/backup/making/make-backup.js';
import { runOnSchedule, Schedule } from '../../tools/backup/making/schedule.js';
import { recordOutcome } from '../../tools/backup/metrics/outcome-recorder.js';
import type { Retention } from '../../tools/backup/retention/policy.js';
import { packedSnapshot } from '../../tools/backup/snapshot-stream.js';
import { validTags } from '../../tools/backup/tags.js';
import { v2Warning } from '../../tools/backup/v2-keys.js';
import { openStore } from '../../tools/stores/open-store.js';
import type { BackupStore } from '../../tools/stores/store.js';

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
    'verify and store this snapshot file, or - for standard input, instead of contacting a cluster',
    { ifRepeated: 'refuse', mayBeEmpty: false },
  ),
  'taken-at': timeFlag(
    "when the snapshot of --from was taken (default: the last Kubernetes heartbeat in it, or the file's timestamp)",
  ),
  ...INCLUDE_FLAGS,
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
  ...QUIET_FLAG,
  ...METRICS_FLAG,
  ...ENCRYPTION_FLAGS,
};

const STDOUT = '-';

/** Where snapshots come from: a cluster, or a file. It is closed after each backup. */
interface Origin {
  open(): ReturnType<BackupJob['source']>;
  close(): void | Promise<void>;
}

/** What each backup needs. */
interface Plan extends Destination {
  /** The location of the store. */
  readonly to: string;
  readonly origin: Origin;
  readonly compression: Compression;
  readonly retention: Retention | undefined;
  readonly tags: readonly string[];
  /** Empty if no metrics file is written. */
  readonly metricsFile: string;
}

/** `backup run`, which only etcdkit has: makes backups. */
export default class BackupRun extends ClientCommand<typeof FLAGS> {
  static override summary = 'Takes a full backup of a cluster, once or on a schedule';
  static override description =
    'Takes a snapshot of a member, verifies it, and stores it compressed, with a manifest beside it. Given several endpoints, uses the first one that is up to date; if they serve different clusters, takes the one that most of them serve, and fails if there is a tie. A failure leaves nothing behind, and earlier backups stay as they are. With --schedule, runs until it is stopped, catches up on a missed backup, and retries a failed one. With --to=- the compressed snapshot goes to standard output, without a manifest.\n\nA snapshot alone does not restore a Kubernetes control plane: --include-control-plane adds the certificates and keys of the node. If a file cannot be read, the snapshot is still stored, and the command fails.';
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
    '<%= config.bin %> backup run --to backups --compression zstd --keep 1h:24,1d:14,1M:12',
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
    this.requireFormat();
    const retention = retentionOf(flags);
    const schedule = scheduleOf(flags.schedule);
    const tags = validTags(flags.tag);
    const needsStore =
      retention !== undefined || tags.length > 0 || flags.schedule + flags['metrics-file'] !== '';
    if (flags.to === STDOUT && needsStore) {
      const message =
        '--tag, --keep, --schedule and --metrics-file need a directory or a bucket in --to';
      throw badArguments(message);
    }
    checkFileFlags(flags);
    offerNativeCrc32c(loadNativeCrc32c);
    const fail = (error: unknown): never => {
      throw backupFailure(error);
    };
    const backUpFrom = async (origin: Origin): Promise<void> => {
      const plan = { ...(await this.#open(flags, context)), origin, retention, tags };
      await undoneBySignals((signal) =>
        schedule === undefined
          ? this.#runOnce(plan, signal)
          : this.#runOnSchedule(plan, schedule, signal),
      );
    };
    if (flags.from !== '') return backUpFrom(this.#fileOrigin(flags)).catch(fail);
    await this.withSession((session) => {
      const origin = { open: () => chooseSource(session), close: () => session.close() };
      return (flags.to === STDOUT ? this.#writeOut(session, flags) : backUpFrom(origin)).catch(
        fail,
      );
    });
  }

  #fileOrigin(flags: FlagValues<typeof FLAGS>): Origin {
    const onProgress = progressDisplay(this.terminal, this.format);
    return new SnapshotInput(flags.from, momentOf(flags['taken-at'], '--taken-at')?.millis, {
      onProgress,
    });
  }

  /**
   * Reads the encryption keys and opens the store. If that fails, a failed backup is recorded in
   * the file of `--metrics-file`.
   */
  async #open(
    flags: FlagValues<typeof FLAGS>,
    context: Context,
  ): Promise<Omit<Plan, 'origin' | 'retention' | 'tags'>> {
    const { to, 'metrics-file': metricsFile } = flags;
    try {
      const compression = compressionOf(flags.compression);
      return {
        ...(await openDestination(flags, context, this.terminal)),
        to,
        compression,
        metricsFile,
      };
    } catch (error) {
      await this.#recordFailure(metricsFile);
      throw error;
    }
  }

  /**
   * Records a failed backup in the metrics file. If that fails too, it is only mentioned, so that
   * the command still ends with the error of the backup.
   */
  async #recordFailure(metricsFile: string): Promise<void> {
    await recordOutcome(metricsFile, 'backup', undefined).catch((refusal: unknown) => {
      this.terminal.error(`the metrics are not written: ${errorMessage(refusal)}\n`);
    });
  }

  async #runOnce(plan: Plan, signal: AbortSignal): Promise<void> {
    const [first, ...others] = await this.#backUp(plan, signal).finally(() => plan.origin.close());
    for (const error of others) this.terminal.error(`${errorMessage(error)}\n`);
    if (first !== undefined) throw first;
  }

  async #runOnSchedule(plan: Plan, schedule: Schedule, signal: AbortSignal): Promise<void> {
    await runOnSchedule({
      schedule,
      clock: nodeClock,
      signal,
      work: async (due) => {
        // Reopen the store to reload the bucket's credentials, because their file may have changed.
        const store = await openStore(plan.to).catch(async (error: unknown) => {
          await this.#recordFailure(plan.metricsFile);
          throw error;
        });
        const current = { ...plan, store };
        // Close the connections after each backup, so that none stays open until the next one is
        // due.
        const failures = await this.#backUp(current, signal, due).finally(() =>
          plan.origin.close(),
        );
        for (const error of failures) {
          const reason = errorMessage(backupFailure(error));
          this.terminal.error(`the backup was saved, but a later step failed: ${reason}\n`);
        }
      },
      onFailure: (error, retryMillis) => {
        const next =
          retryMillis === undefined ? 'as scheduled' : `in ${formatGoMillis(retryMillis)}`;
        const failure = backupFailure(error);
        const hint = failure instanceof CommandFailure && failure.hint ? `${failure.hint}\n` : '';
        const reason = errorMessage(failure);
        this.terminal.error(`the backup failed: ${reason}; the next attempt is ${next}\n${hint}`);
      },
      onOverdue: (running) => {
        this.terminal.error(
          `the backup is still running after ${running}, and the next one is due\n`,
        );
        void this.#recordFailure(plan.metricsFile);
      },
    });
    signal.throwIfAborted();
  }

  /**
   * Makes a backup. Returns its doubt, and the errors of the later steps, which store included files,
   * write the metrics and remove old backups; the backup is complete in spite of them.
   */
  async #backUp(
    { origin, store, compression, keys, inclusion, retention, tags, metricsFile }: Plan,
    signal: AbortSignal,
    due?: number,
  ): Promise<readonly unknown[]> {
    const isJson = this.requireFormat() === 'json';
    const progress = new ProgressLine(this.terminal, nodeClock, 'fetching snapshot');
    const { manifest, laterFailures } = await makeBackup({
      store,
      compression,
      keys,
      retention,
      tags,
      due,
      signal,
      environment: this.terminal.environment,
      inclusion,
      source: () => origin.open(),
      onProgress: isJson ? undefined : (done, total) => progress.update(done, total),
      onEvent: (event) => {
        if (event.kind === 'saved') progress.end();
        this.#tell(event, store, isJson);
      },
      record: (outcome) => recordOutcome(metricsFile, 'backup', outcome),
    }).finally(() => progress.end());
    const doubt = doubtFailure(manifest);
    return doubt === undefined ? laterFailures : [doubt, ...laterFailures];
  }

  #tell(event: BackupEvent, store: BackupStore, isJson: boolean): void {
    const { terminal } = this;
    if (event.kind === 'warning') {
      terminal.error(`Warning: ${event.warning}\n`);
    } else if (isJson) {
      if ('manifest' in event) terminal.out(`${JSON.stringify(event.manifest)}\n`);
    } else if (!this.parsedArguments.flags.quiet) {
      terminal.out(eventText(event, store));
    }
  }

  /** For `--to -`: writes the compressed snapshot to standard output. */
  async #writeOut(session: Session, flags: FlagValues<typeof FLAGS>): Promise<void> {
    const keys = await encryptionKeysOf(flags, this.terminal);
    const source = await chooseSource(session);
    const omitted = v2Warning({ omits_v2_keys: source.hasV2Keys || undefined });
    if (omitted !== undefined) this.terminal.error(`Warning: ${omitted}\n`);
    if (source.warning !== undefined) this.terminal.error(`Warning: ${source.warning}\n`);
    const format = this.requireFormat();
    await withProgress(this.terminal, format, 'fetching snapshot', async (onProgress) => {
      const chunks = packedSnapshot(source, keys, compressionOf(flags.compression), onProgress);
      for await (const chunk of chunks) await this.write(chunk);
    });
    const doubt = doubtFailure({ name: 'on standard output', doubt: source.doubt });
    if (doubt !== undefined) throw doubt;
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
function checkFileFlags(flags: FlagValues<typeof FLAGS>): void {
  if (
    flags.to === STDOUT &&
    (flags.from || flags.include.length > 0 || flags['include-control-plane'])
  )
    throw badArguments(
      '--from, --include and --include-control-plane need a directory or a bucket in --to',
    );
  if (flags.from !== '' && flags.schedule !== '')
    throw badArguments('--from cannot be used with --schedule');
  if (flags.from === '' && flags['taken-at'] !== '') throw badArguments('--taken-at needs --from');
}

function eventText(event: Exclude<BackupEvent, { kind: 'warning' }>, store: BackupStore): string {
  switch (event.kind) {
    case 'saved':
      return savedText(store, event.manifest);
    case 'present':
      return `This snapshot is already stored at ${store.locate(event.manifest.file.name)}\n`;
    case 'files':
      return filesText(event);
    case 'removed':
      return `Removed ${counted(event.count, 'old backup')}\n`;
  }
}
