import { parseAge, parseKeptPeriod } from '../../base/duration.js';
import { boolFlag, type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { lengthText } from '../../base/period.js';
import { isFile } from '../../base/platform/files/path-kinds.js';
import { isLatest, type RecoveryTarget } from '../../base/recovery-target.js';
import { ToolError } from '../../base/tool-error.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { contextOf, withContext } from '../../cli/backup/backup-context.js';
import { startDrillMember } from '../../cli/backup/drill-flag.js';
import { METRICS_FLAG } from '../../cli/backup/metrics-flag.js';
import { resetReport } from '../../cli/backup/reset-report.js';
import { windowJson, windowText } from '../../cli/backup/span-report.js';
import {
  chosenLocation,
  QUIET_FLAG,
  STORE_FLAG,
  storeArguments,
  TAG_FLAG,
} from '../../cli/backup/store-arguments.js';
import { VerifyReport } from '../../cli/backup/verify-report.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import type { Context } from '../../cli/connection/contexts-file.js';
import { PROVIDER_CONFIG_FLAG } from '../../cli/decoding/decode-flags.js';
import { readAtRestConfigFile } from '../../cli/decoding/encryption-file.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';
import { sourceOptions } from '../../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';
import {
  type BackupCheck,
  type CheckOptions,
  checkBackups,
  DEFAULT_MAX_AGE_MILLIS,
} from '../../tools/backup/restore/check-backups.js';
import { unpacking } from '../../tools/sources/open/open-source.js';

const DEFAULT_MAX_AGE = lengthText(DEFAULT_MAX_AGE_MILLIS);

const FLAGS = {
  all: boolFlag('check all backups of the directory, not only the latest one'),
  drill: boolFlag('also run a test restore: start a member from the backup, and query it'),
  window: valueFlag(
    'string',
    '',
    'fail unless every state of this period can be restored, such as 14d; checks all backups that it needs',
  ),
  'max-age': valueFlag(
    'string',
    '',
    `fail if the newest state is older than this, such as 5m, or if backups paused for longer around a restore within --window (default with --window: ${DEFAULT_MAX_AGE})`,
  ),
  reindex: boolFlag('rebuild missing or corrupt indexes of the incremental backups being verified'),
  ...STORE_FLAG,
  ...TAG_FLAG,
  ...QUIET_FLAG,
  'accept-reset': boolFlag(
    'record that the cluster was emptied on purpose, which clears that alarm',
  ),
  ...PROVIDER_CONFIG_FLAG,
  ...METRICS_FLAG,
  ...SOURCE_FLAGS,
};

/** `backup verify`, which only etcdkit has: checks backups. */
export default class BackupVerify extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Verifies the integrity of backups, and tests restores';
  static override description =
    'Checks the SHA-256 of a backup and every page and row of its database, and compares it with its manifest. With --drill, also runs a test restore: restores it into a temporary directory, starts a member on it in this process, counts the keys, compares the hash, and tries a read, a watch and a lease. For Kubernetes it decrypts values with each at-rest key, from the included EncryptionConfiguration or --encryption-provider-config, and fails if a node would not start from its included files, because one is missing or a certificate has expired. The result is recorded in the manifest.\n\nVerifies the latest backup of a directory or bucket, the one that has the state of --rev or --time, the one with --tag or with a name from backup list, or a file: that of a backup, or any snapshot of etcd, which may be compressed with gzip, zip or zstd and encrypted with age. Included files are verified too. Incremental backups are verified and test-restored with their full backup. It also fails if the last drill of the backup has failed, the newest changes are missing, the cluster has come back empty, or all its keys were deleted.\n\nExits with 1 if something is damaged or --window or --max-age is not met, with 3 if a backup is encrypted and the key is missing or wrong, and with 6 if the backup storage refuses a file.';
  static override knownAs = [
    'check -r|--repo=DIR => DIR',
    'backup test|drill [DIR] => DIR --drill',
    'backup verify -r|--repo|--to=DIR => DIR',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'backup verify <directory or file> [name]';
  static override examples = [
    '<%= config.bin %> backup verify backups --drill',
    '# Does point-in-time recovery cover the last two weeks?\n<%= config.bin %> backup verify backups --window 14d --max-age 5m',
    '# Any snapshot of etcd\n<%= config.bin %> backup verify snapshot.db --drill',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const context = await contextOf(this.parsedArguments, this.terminal);
    const { flags, positionals } = withContext(input, context, this.terminal);
    const named = storeArguments('backup verify', flags.from, positionals);
    const format = this.requireFormat();
    const { state, demand } = whatToCheck(flags);
    const path = await chosenLocation(named, flags.tag);
    const options = sourceOptions({ terminal: this.terminal, flags, format, state });
    const configs = await atRestConfigs(flags['encryption-provider-config'], context);
    const limitations = new Set<string>();
    const checks = await unpacking(options, async (settings) =>
      checkBackups(path, {
        ...settings,
        ...configs,
        onLimitation: (note) => limitations.add(note),
        all: flags.all,
        reindexes: flags.reindex,
        acceptsReset: flags['accept-reset'],
        state,
        startMember: flags.drill ? startDrillMember : undefined,
        demand,
        metricsFile: flags['metrics-file'],
      }),
    );
    const windowLines = format === 'json' ? windowJson : windowText;
    const report = new VerifyReport(this.terminal, { ...flags, isJson: format === 'json' });
    const states = new Set<BackupCheck['state']>();
    let refusal: string | undefined;
    let alarm: CommandFailure | undefined;
    try {
      for await (const check of checks) {
        if (check.part === 'reset') {
          await this.write(report.flush());
          const { message, hint, json } = resetReport(check, path, flags);
          // Without the key, a restore can look like a reset. The missing key then fails the command.
          const fails = !states.has('unreadable');
          if (fails) alarm = new CommandFailure(ExitCode.Error, message, { hint });
          if (fails && format === 'json') await this.write(`${json}\n`);
          continue;
        }
        states.add(check.state);
        if (check.state === 'refused') refusal ??= check.problem;
        if (check.part !== 'window') await this.write(report.add(check));
        else if (!flags.quiet || format === 'json' || check.state !== 'sound')
          await this.write(report.flush() + windowLines(check));
      }
    } finally {
      await this.write(report.flush());
      const notes = report.notes(limitations);
      if (notes !== '') this.terminal.error(notes);
    }
    // The worst finding gives the exit code: 1 for damage or doubt, then 6 if the store has refused access
    // to a file, then 3 if an encrypted backup could not be read.
    if (alarm !== undefined) throw alarm;
    if (states.has('failed')) {
      const hint = 'correct that and make a new backup, or repeat this command with --drill';
      throw new CommandFailure(ExitCode.Error, 'a backup has failed its last drill', { hint });
    }
    if (states.has('damaged') || states.has('doubtful')) throw new CommandFailure(ExitCode.Error);
    if (refusal !== undefined) throw new ToolError('io', refusal);
    if (states.has('unreadable')) {
      const hint = demand && '"backup list --max-age" checks the age alone, and needs no key';
      throw new CommandFailure(ExitCode.InvalidInput, undefined, { hint });
    }
  }
}

/**
 * Reads the flags that choose the backups, and checks that they can be used together.
 * @throws CommandFailure, ToolError
 */
function whatToCheck(flags: FlagValues<typeof FLAGS>): {
  readonly state: RecoveryTarget;
  readonly demand: CheckOptions['demand'];
} {
  const demand = demandOf(flags.window, flags['max-age']);
  if (flags['metrics-file'] !== '' && !flags.drill && demand === undefined) {
    throw badArguments('--metrics-file needs --drill, --window or --max-age');
  }
  if (flags['encryption-provider-config'] !== '' && !flags.drill) {
    throw badArguments('--encryption-provider-config needs --drill');
  }
  if (flags.tag !== '' && (flags.all || demand !== undefined)) {
    throw badArguments('--tag cannot be used with --all, --window or --max-age');
  }
  const state = chosenState(flags);
  if (flags.all && !isLatest(state))
    throw badArguments('--all cannot be used with --rev or --time');
  if (demand !== undefined && !isLatest(state)) {
    throw badArguments('--window and --max-age cannot be used with --rev or --time');
  }
  return { state, demand };
}

/** @throws CommandFailure if the file of the flag cannot be used */
async function atRestConfigs(
  path: string,
  context: Context,
): Promise<Pick<CheckOptions, 'atRestConfig' | 'fallbackConfig'>> {
  if (path !== '') return { atRestConfig: await readAtRestConfigFile(path) };
  // The context's file may be on the nodes only.
  const stored = String(context['encryption-provider-config'] ?? '');
  return isFile(stored) ? { fallbackConfig: () => readAtRestConfigFile(stored) } : {};
}

/**
 * Parses `--window` and `--max-age`. Returns undefined if neither is given.
 * @throws ToolError
 */
function demandOf(window: string, maxAge: string): CheckOptions['demand'] {
  if (window + maxAge === '') return undefined;
  return {
    windowMillis: window === '' ? 0 : parseKeptPeriod(window, '--window'),
    maxAgeMillis: parseAge(maxAge || DEFAULT_MAX_AGE, '--max-age'),
  };
}
