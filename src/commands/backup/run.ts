import type { Outcome } from '../../backup/backup-metrics.js';
import type { EncryptionKeys } from '../../backup/encryption-keys.js';
import type { Manifest } from '../../backup/manifest.js';
import type { KeepRule } from '../../backup/retention.js';
import type { Schedule } from '../../backup/schedule.js';
import type { BackupStore } from '../../backup/store.js';
import { errorMessage } from '../../base/errors.js';
import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { type FlagValues, valueFlag } from '../../cli/args/flags.js';
import { KEEP_FLAG, keepRules } from '../../cli/backup/keep-flag.js';
import { ENCRYPTION_FLAGS, encryptionKeysOf, machineSecretOf } from '../../cli/backup/key-flags.js';
import { METRICS_FLAG, recordOutcome } from '../../cli/backup/metrics-flag.js';
import { ClientCommand } from '../../cli/client-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { undoneBySignals } from '../../cli/interruption.js';
import type { ProgramName, Section } from '../../cli/programs.js';
import { withProgress } from '../../cli/reading.js';
import type { Session } from '../../cli/session.js';
import { nodeClock } from '../../platform/node-clock.js';
import { nodeFs } from '../../platform/node-fs.js';

const FLAGS = {
  to: valueFlag(
    'string',
    '',
    'where to store the backup: a directory, s3://BUCKET/PREFIX, or - for standard output',
  ),
  ...KEEP_FLAG,
  schedule: valueFlag(
    'string',
    '',
    'make a backup at each of these times until the program is stopped, as in a crontab: "0 * * * *" for every hour',
  ),
  ...METRICS_FLAG,
  ...ENCRYPTION_FLAGS,
};

const STDOUT = '-';

/** What each backup needs. */
interface Plan {
  /** The location of the store. */
  readonly to: string;
  readonly session: Session;
  readonly store: BackupStore;
  readonly keys: EncryptionKeys | undefined;
  readonly rules: readonly KeepRule[] | undefined;
  /** Empty if no metrics file is written. */
  readonly metricsFile: string;
}

/** `backup run`, which only etcdkit has: makes backups. */
export default class BackupRun extends ClientCommand<typeof FLAGS> {
  static override summary = 'Makes a compressed backup of a cluster, once or on a schedule';
  static override description =
    'Fetches a snapshot of a member, checks it completely, and stores it compressed, with a manifest beside it. Of several endpoints, uses the first one that is up to date. A failure leaves nothing behind, and earlier backups stay as they are. With --schedule, runs until it is stopped, makes up for a backup that was missed, and repeats one that failed. With --to=- the compressed snapshot goes to standard output, without a manifest.';
  static override usage = 'backup run --to <directory or s3://bucket/prefix>';
  static override examples = [
    '<%= config.bin %> backup run --to backups --keep 1h:24,1d:14,1M:12',
    '# Without a file on this machine\n<%= config.bin %> backup run --to - | ssh backup-host "cat > etcd.db.gz"',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    if (flags.to === '' || positionals.length > 0) {
      const message =
        'backup run requires --to=DIRECTORY (or --to=s3://BUCKET/PREFIX, --to=-) and takes no arguments';
      throw new CommandFailure(ExitCode.BadArguments, message);
    }
    this.requireFormat('simple', 'json');
    const rules = await keepRules(flags.keep);
    const schedule = await scheduleOf(flags.schedule);
    const needsStore = flags.keep + flags.schedule + flags['metrics-file'] !== '';
    if (flags.to === STDOUT && needsStore) {
      const message = '--keep, --schedule and --metrics-file need a directory or a bucket in --to';
      throw new CommandFailure(ExitCode.BadArguments, message);
    }
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    await this.withSession(async (session) => {
      try {
        if (flags.to === STDOUT) return await this.#writeOut(session, flags);
        const plan = { ...(await this.#open(flags)), session, rules };
        await undoneBySignals((signal) =>
          schedule === undefined
            ? this.#runOnce(plan, signal)
            : this.#runOnSchedule(plan, schedule, signal),
        );
      } catch (error) {
        throw backupFailure(error);
      }
    });
  }

  /** Reads the keys and opens the store. If that fails, the metrics show a failed backup. */
  async #open(flags: FlagValues<typeof FLAGS>): Promise<Omit<Plan, 'session' | 'rules'>> {
    const { openStore } = await import('../../cli/backup/backup-location.js');
    const { to, 'metrics-file': metricsFile } = flags;
    try {
      const keys = await encryptionKeysOf(flags, this.terminal);
      return { to, store: await openStore(to), keys, metricsFile };
    } catch (error) {
      await this.#record(metricsFile, undefined);
      throw error;
    }
  }

  /** Writes the metrics where a failure to do so must not replace the outcome. */
  async #record(metricsFile: string, outcome: Outcome | undefined): Promise<void> {
    await recordOutcome(metricsFile, 'backup', outcome).catch((refusal: unknown) => {
      this.terminal.error(`the metrics are not written: ${errorMessage(refusal)}\n`);
    });
  }

  async #runOnce(plan: Plan, signal: AbortSignal): Promise<void> {
    let manifest: Manifest | undefined;
    try {
      manifest = await this.#store(plan, signal);
    } catch (error) {
      if (!signal.aborted) await this.#record(plan.metricsFile, undefined);
      throw error;
    }
    if (manifest !== undefined) await this.#finish(plan, manifest);
  }

  async #runOnSchedule(plan: Plan, schedule: Schedule, signal: AbortSignal): Promise<void> {
    const { runOnSchedule } = await import('../../backup/schedule.js');
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    const { openStore } = await import('../../cli/backup/backup-location.js');
    await runOnSchedule({
      schedule,
      clock: nodeClock,
      signal,
      work: async (due) => {
        // Reopen the store to reload the bucket's credentials, because their file may have changed.
        const current = { ...plan, store: await openStore(plan.to) };
        // Each backup has its own connections.
        const manifest = await this.#store(current, signal, due).finally(() =>
          plan.session.close(),
        );
        if (manifest === undefined) return;
        await this.#finish(current, manifest).catch((error: unknown) => {
          const reason = errorMessage(backupFailure(error));
          this.terminal.error(`the backup was saved, but a later step failed: ${reason}\n`);
        });
      },
      onFailure: async (error, retryMillis) => {
        const next =
          retryMillis === undefined ? 'as scheduled' : `in ${formatGoMillis(retryMillis)}`;
        const failure = backupFailure(error);
        const hint = failure instanceof CommandFailure && failure.hint ? `${failure.hint}\n` : '';
        const reason = errorMessage(failure);
        this.terminal.error(`the backup failed: ${reason}; the next attempt is ${next}\n${hint}`);
        await this.#record(plan.metricsFile, undefined);
      },
      onOverdue: (running) => {
        this.terminal.error(`the backup has not ended after ${running}, and the next one is due\n`);
        void this.#record(plan.metricsFile, undefined);
      },
    });
    signal.throwIfAborted();
  }

  /**
   * Makes a backup and returns its manifest, or undefined if the backup is skipped.
   * @param due the scheduled time; the backup is skipped if this cluster has been backed up since
   *   then
   */
  async #store(
    { session, store, keys, metricsFile }: Plan,
    signal: AbortSignal,
    due?: number,
  ): Promise<Manifest | undefined> {
    const { runBackup } = await import('../../backup/run-backup.js');
    const { snapshotPath } = await import('../../backup/open-store.js');
    const { chooseSource } = await import('../../cli/backup/source-choice.js');
    const source = await chooseSource(session);
    await store.prepare();
    if (due !== undefined) {
      const { backupSince } = await import('../../backup/schedule.js');
      const clusterId = source.clusterId.toString(16);
      const made = await backupSince(store, clusterId, due, nodeClock.wallMillis());
      if (made !== undefined) {
        const { backupOutcome } = await import('../../backup/backup-metrics.js');
        await this.#record(metricsFile, backupOutcome(made));
        return undefined;
      }
    }
    const secret = keys && (await machineSecretOf(this.terminal));
    const temporaryPath = await snapshotPath(store, keys !== undefined);
    const manifest = await this.#fetching((onProgress) =>
      runBackup({
        fs: nodeFs,
        clock: nodeClock,
        source,
        store,
        keys,
        secret,
        temporaryPath,
        onProgress,
        onWarning: (warning) => this.terminal.error(`Warning: ${warning}\n`),
        signal,
      }),
    );
    const { file, revision } = manifest;
    const facts = `revision ${revision}, ${manifest.keys} keys, ${humanizeBytes(file.bytes)}`;
    await this.write(
      this.#isJson
        ? `${JSON.stringify(manifest)}\n`
        : `Backup saved at ${store.locate(file.name)} (${facts})\n`,
    );
    return manifest;
  }

  get #isJson(): boolean {
    return this.requireFormat('simple', 'json') === 'json';
  }

  /**
   * Removes the backups that no retention rule keeps, and writes the metrics. The new backup is
   * complete, so it counts as successful even if this method fails.
   */
  async #finish({ store, rules, metricsFile }: Plan, manifest: Manifest): Promise<void> {
    const { backupOutcome } = await import('../../backup/backup-metrics.js');
    try {
      if (rules === undefined) return;
      const { removeExpired } = await import('../../backup/retention.js');
      const removed = await removeExpired(store, rules, manifest);
      if (!this.#isJson && removed.length > 0) {
        const backups = removed.length === 1 ? 'backup' : 'backups';
        await this.write(`Removed ${removed.length} old ${backups}\n`);
      }
    } finally {
      await recordOutcome(metricsFile, 'backup', backupOutcome(manifest));
    }
  }

  async #writeOut(session: Session, flags: FlagValues<typeof FLAGS>): Promise<void> {
    const keys = await encryptionKeysOf(flags, this.terminal);
    const { packedSnapshot } = await import('../../backup/snapshot-stream.js');
    const { chooseSource } = await import('../../cli/backup/source-choice.js');
    const source = await chooseSource(session);
    await this.#fetching(async (onProgress) => {
      for await (const chunk of packedSnapshot(source, keys, onProgress)) await this.write(chunk);
    });
  }

  #fetching<T>(work: Parameters<typeof withProgress<T>>[3]): Promise<T> {
    const format = this.requireFormat('simple', 'json');
    return withProgress(this.terminal, format, 'fetching snapshot', work);
  }
}

/** @throws CommandFailure */
async function scheduleOf(text: string): Promise<Schedule | undefined> {
  if (text === '') return undefined;
  const { Schedule } = await import('../../backup/schedule.js');
  try {
    return Schedule.parse(text);
  } catch (error) {
    throw new CommandFailure(ExitCode.BadArguments, errorMessage(error), { cause: error });
  }
}
