import type { FlagValues } from '../../base/flags/declaration.js';
import { boolFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { decryptionKeysOf } from '../../cli/backup/key-flags.js';
import { METRICS_FLAG, recordOutcome } from '../../cli/backup/metrics-flag.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/backup/source-flags.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import type { OutputFormat } from '../../cli/printers/output-format.js';
import type { Terminal } from '../../cli/terminal/terminal.js';
import type { BackupTarget } from '../../tools/backup/backup-location.js';
import type { BackupDamage } from '../../tools/backup/damage.js';
import type { DecryptionKeys } from '../../tools/backup/encryption-keys.js';
import { isLatest, type RecoveryTarget } from '../../tools/backup/recovery-target.js';
import type { CheckResult } from '../../tools/backup/verify-backup.js';

const FLAGS = {
  all: boolFlag('check all backups of the directory, not only the latest one'),
  drill: boolFlag('also restore the backup, start a member on it, and use it'),
  ...METRICS_FLAG,
  ...SOURCE_FLAGS,
};

/** The result for one backup. */
type Outcome =
  | { readonly state: 'sound'; readonly revision: number; readonly keys: number }
  | { readonly state: 'damaged'; readonly damage: BackupDamage }
  /** The encrypted file is unchanged, but without the right key its contents cannot be checked. */
  | { readonly state: 'unreadable'; readonly reason: string };

/** `backup verify`, which only etcdkit has: checks backups. */
export default class BackupVerify extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Checks whether backups are sound, and whether they can be restored';
  static override description =
    'Checks the SHA-256 of a backup and every page and row of its database, and compares it with its manifest. With --drill, also restores it into a temporary directory, starts a member on it in this process, counts the keys, compares the hash, and tries a read, a watch and a lease. The result is recorded in the manifest. Takes the latest backup of a directory or bucket, the one that has the state of --rev or --time, or a file: that of a backup, or any snapshot of etcd, which may be packed with gzip, zip or zstd and encrypted with age. Exits with 1 if a backup is damaged, and with 3 if one is encrypted and the key is missing or wrong.';
  static override usage = 'backup verify <directory or file>';
  static override examples = [
    '<%= config.bin %> backup verify backups --drill',
    '# Any snapshot of etcd\n<%= config.bin %> backup verify snapshot.db --drill',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const path = singleArgument(positionals, 'backup verify requires exactly one argument');
    const format = this.requireFormat('simple', 'json');
    const metricsFile = flags['metrics-file'];
    if (metricsFile !== '' && !flags.drill) {
      throw new CommandFailure(ExitCode.BadArguments, '--metrics-file needs --drill');
    }
    const state = chosenState(flags);
    if (flags.all && !isLatest(state)) {
      throw new CommandFailure(ExitCode.BadArguments, '--all excludes --rev and --time');
    }
    const { backupFailure } = await import('../../cli/backup/backup-failure.js');
    const { backupTargets } = await import('../../tools/backup/backup-location.js');
    const states = new Set<Outcome['state']>();
    try {
      const keys = await decryptionKeysOf(flags, this.terminal);
      const targets = await backupTargets(path);
      for (const target of flags.all ? targets : await chosenTargets(path, targets, state, keys)) {
        const started = nodeClock.monotonicMillis();
        const outcome = await this.#verify(target, keys, flags);
        const durationMillis = Math.round(nodeClock.monotonicMillis() - started);
        if (outcome === undefined) {
          this.terminal.error(`${target.name} was removed before it was checked\n`);
          continue;
        }
        states.add(outcome.state);
        const { name } = target;
        await this.write(
          format === 'json'
            ? `${JSON.stringify({ name, ...jsonOf(outcome) })}\n`
            : `${name}: ${textOf(outcome, flags.drill)}\n`,
        );
        await this.#record(target, outcome, { isDrilled: flags.drill, durationMillis });
        await recordOutcome(metricsFile, 'drill', {
          endedAt: nodeClock.wallMillis(),
          isSuccess: outcome.state === 'sound',
          durationMillis,
          bytes: target.manifest instanceof Error ? undefined : target.manifest?.file.bytes,
        });
        if (outcome.state === 'sound') states.add(await this.#verifyChanges(target, keys, format));
      }
    } catch (error) {
      throw backupFailure(error);
    }
    if (states.size === 0) throw new CommandFailure(ExitCode.Error, 'no backup was checked');
    if (states.has('damaged')) throw new CommandFailure(ExitCode.Error);
    if (states.has('unreadable')) throw new CommandFailure(ExitCode.InvalidInput);
  }

  /** Returns undefined if another process removed the backup meanwhile. */
  async #verify(
    target: BackupTarget,
    keys: DecryptionKeys,
    { drill: withDrill, 'max-unpacked-bytes': maxBytes }: FlagValues<typeof FLAGS>,
  ): Promise<Outcome | undefined> {
    const { temporaryDirectory } = await import('../../base/platform/files/temporary-directory.js');
    const { BackupDamage } = await import('../../tools/backup/damage.js');
    const { BackupKeyError } = await import('../../tools/backup/encryption-keys.js');
    const { verifyBackup } = await import('../../tools/backup/verify-backup.js');
    const { store, file, manifest } = target;
    const temporary = await temporaryDirectory('etcdkit-backup-');
    try {
      if (manifest instanceof Error) throw new BackupDamage(manifest.message);
      const { revision, keys: count } = await this.reading(
        `verifying ${target.name}`,
        async (onProgress) =>
          verifyBackup({
            fs: nodeFs,
            store,
            file,
            manifest,
            keys,
            maxBytes,
            onWarning: (warning) => this.terminal.error(`Warning: ${warning}\n`),
            temporaryDirectory: temporary.path,
            onProgress,
            ...(withDrill ? { drill: await drillIn(temporary.path, this.terminal) } : {}),
          }),
      );
      return { state: 'sound', revision, keys: count };
    } catch (error) {
      if (error instanceof BackupKeyError) return { state: 'unreadable', reason: error.message };
      if (!(error instanceof BackupDamage)) throw error;
      return (await isRemoved(target)) ? undefined : { state: 'damaged', damage: error };
    } finally {
      await temporary.remove();
    }
  }

  /** Checks the changes that `backup follow` has stored after a backup, if there are any. */
  async #verifyChanges(
    { store, name, manifest }: BackupTarget,
    keys: DecryptionKeys,
    format: OutputFormat,
  ): Promise<Outcome['state']> {
    if (manifest === undefined || manifest instanceof Error) return 'sound';
    const { BackupDamage } = await import('../../tools/backup/damage.js');
    const { verifyChanges } = await import('../../tools/backup/segments/stored-changes.js');
    const tell = (text: string, changes: object): Promise<void> =>
      this.write(
        format === 'json'
          ? `${JSON.stringify({ name, changes })}\n`
          : `${name}, later changes: ${text}\n`,
      );
    try {
      const changes = await verifyChanges(store, manifest, keys);
      if (changes === undefined) return 'sound';
      const text = `sound until ${changes.until} (revision ${changes.revision})`;
      await tell(text, { isSound: true, ...changes });
      return 'sound';
    } catch (error) {
      if (!(error instanceof BackupDamage)) throw error;
      await tell(`damaged: ${error.message}`, { isSound: false, problem: error.message });
      return 'damaged';
    }
  }

  /**
   * Writes the result to the manifest. If the store refuses the write, prints why and continues.
   */
  async #record(
    target: BackupTarget,
    outcome: Outcome,
    check: Omit<CheckResult, 'damage'>,
  ): Promise<void> {
    const { store, manifest } = target;
    if (manifest === undefined || manifest instanceof Error) return;
    if (outcome.state === 'unreadable') return;
    const { StoreError } = await import('../../tools/backup/store.js');
    const { recordVerification } = await import('../../tools/backup/verify-backup.js');
    const damage = outcome.state === 'damaged' ? outcome.damage : undefined;
    try {
      await recordVerification(store, nodeClock, manifest.name, { damage, ...check });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.terminal.error(`the result is not in the manifest: ${error.message}\n`);
    }
  }
}

/** Returns whether all files of a backup have been removed since its manifest was read. */
async function isRemoved({ store, name, manifest }: BackupTarget): Promise<boolean> {
  if (manifest === undefined) return false;
  const { backupOf } = await import('../../tools/backup/manifest.js');
  return !(await store.list()).some((file) => backupOf(file.name) === name);
}

function jsonOf(outcome: Outcome): object {
  if (outcome.state === 'sound') {
    return { isSound: true, revision: outcome.revision, keys: outcome.keys };
  }
  if (outcome.state === 'damaged') return { isSound: false, problem: outcome.damage.message };
  return { isSound: null, problem: outcome.reason };
}

function textOf(outcome: Outcome, isDrilled: boolean): string {
  if (outcome.state === 'damaged') return `damaged: ${outcome.damage.message}`;
  if (outcome.state === 'unreadable') return `not checked: ${outcome.reason}`;
  const { revision, keys } = outcome;
  return `sound${isDrilled ? ', restored and used' : ''} (revision ${revision}, ${keys} keys)`;
}

async function drillIn(temporary: string, terminal: Terminal) {
  const { drillSnapshot } = await import('../../tools/backup/drill.js');
  const { drillInProcess } = await import('../../cli/backup/drill-member.js');
  const { alarmWarnings, storedAlarms } = await import(
    '../../tools/offline/database/stored-alarms.js'
  );
  const options = await drillInProcess(temporary);
  return async (path: string, facts: Parameters<typeof drillSnapshot>[1]) => {
    // The drill disarms the alarms, which a real restore does not.
    terminal.error(alarmWarnings(await storedAlarms(nodeFs, path)));
    await drillSnapshot(path, facts, options);
  };
}

/**
 * Returns the backup from which a state would be restored.
 * @throws CommandFailure if the backups do not have the state
 */
async function chosenTargets(
  location: string,
  targets: readonly BackupTarget[],
  state: RecoveryTarget,
  keys: DecryptionKeys,
): Promise<readonly BackupTarget[]> {
  const [first] = targets;
  if (first === undefined || isLatest(state)) return targets.slice(-1);
  const { requireLatest, storedChains } = await import(
    '../../tools/backup/restore/recovered-snapshot.js'
  );
  const { planRecovery } = await import('../../tools/backup/segments/recovery-plan.js');
  if (first.manifest === undefined) requireLatest(location, state);
  const plan = await planRecovery(first.store, await storedChains(location, targets), state, keys);
  return targets.filter(({ manifest }) => manifest === plan.manifest);
}
