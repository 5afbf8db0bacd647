import { boolFlag, type ValueType, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import {
  contextOf,
  protectsStore,
  readOnlyRefusal,
  withContext,
} from '../../cli/backup/backup-context.js';
import { KEEP_FLAGS, retentionOf } from '../../cli/backup/keep-flags.js';
import {
  QUIET_FLAG,
  STORE_FLAG,
  storeArguments,
  warningsTo,
} from '../../cli/backup/store-arguments.js';
import { OfflineCommand } from '../../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { undoneBySignals } from '../../cli/terminal/interruption.js';
import { backupError } from '../../tools/backup/backup-error.js';
import { type Pruned, type PruneSummary, prune } from '../../tools/backup/retention/prune.js';

/** In restic, `--tag a,b` selects fewer backups than `--tag a --tag b`, so it must not mean that. */
const SINGLE_TAGS: ValueType<'strings'> = {
  kind: 'strings',
  repeats: true,
  read(text) {
    if (text.includes(',')) throw new Error('repeat --tag for each tag');
    return text === '' ? [] : [text];
  },
};

const FLAGS = {
  ...KEEP_FLAGS,
  tag: valueFlag(
    SINGLE_TAGS,
    '',
    'prune only the backups with this tag: all of them, unless a --keep flag is given; can be repeated',
  ),
  ...STORE_FLAG,
  ...QUIET_FLAG,
  'dry-run': boolFlag('only show what would be kept and removed'),
};

/**
 * What is printed for each decision about a backup: the first text in a real run, and the second in
 * a dry run.
 */
const WORDS: Readonly<Record<Pruned['action'], readonly [string, string]>> = {
  keep: ['stays', 'stays'],
  remove: ['removed', 'would go'],
  'remove-changes': ['stays without its changes', 'would stay without its changes'],
  locked: ['locked', 'locked'],
};

/** `backup prune`, which only etcdkit has: removes old backups. */
export default class BackupPrune extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Removes old backups according to a retention policy';
  static override description =
    'Applies the retention policy of the --keep flags to a directory or bucket, and explains why each backup is kept or removed. "backup run" and "backup follow" can do the same after each backup; prune separately if the backup host should have no delete permission. Needs neither the cluster nor a decryption key. Also removes small incremental backups that were merged into larger ones.\n\nA backup under an object lock or an immutability policy is reported, and removed by a later run. Damaged backups are kept, as are those from a different cluster than the latest backup, and tagged ones unless --tag names all their tags.\n\nGiven names from "backup list", removes only those backups, even if their files were deleted by hand, and exits with 1 if one of them must be kept.';
  static override knownAs = [
    'forget|prune [-r|--repo=DIR] => DIR --keep-within 14d --dry-run',
    'backup forget|delete|expire|rotate|clean|gc [DIR] => DIR --keep-within 14d --dry-run',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'backup prune <directory or bucket URL> [name...] [options]';
  static override examples = [
    '<%= config.bin %> backup prune backups --keep-within 14d --keep 1M:12 --dry-run',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const context = await contextOf(this.parsedArguments, this.terminal);
    const { flags, positionals } = withContext(input, context, this.terminal);
    const isJson = this.requireFormat() === 'json';
    const { location, names } = storeArguments('backup prune', flags.from, positionals);
    const retention = retentionOf(flags);
    const onWarning = warningsTo(this.terminal);
    const isDryRun = flags['dry-run'];
    // This command contacts no cluster, so --context can only be meant for the store.
    const isNamedReadOnly = input.given.has('context') && context['read-only'] === true;
    if (!isDryRun && (isNamedReadOnly || (await protectsStore(context, location))))
      throw readOnlyRefusal();
    const print = async (json: object, text: string): Promise<void> => {
      if (isJson) await this.write(`${JSON.stringify(json)}\n`);
      else if (isDryRun || !flags.quiet) await this.write(`${text}\n`);
    };
    let remaining: string | undefined;
    const printBackup = ({ name, action, reason }: Pruned): Promise<void> => {
      const text = `${name} ${WORDS[action][isDryRun ? 1 : 0]}: ${reason}`;
      if (action !== 'remove') remaining ??= text;
      if (action === 'locked' && flags.quiet) onWarning(text);
      return print({ name, action, reason }, text);
    };
    const request = { retention, names, tags: flags.tag, isDryRun, onWarning };
    const summary = await undoneBySignals((signal) =>
      prune(location, { ...request, signal }, printBackup),
    ).catch((error: unknown) => {
      throw backupError(error);
    });
    const {
      replacedFiles: replaced_files,
      lockedFiles: locked_files,
      uncheckedFiles: unchecked_files,
      ...backups
    } = summary;
    const json = {
      summary: { ...backups, replaced_files, locked_files, unchecked_files, dry_run: isDryRun },
    };
    await print(json, summaryText(summary, isDryRun));
    // Without a retention policy, the user has asked for all selected backups to go.
    if (retention === undefined && remaining !== undefined) {
      throw new CommandFailure(ExitCode.Error, remaining);
    }
  }
}

function summaryText(summary: PruneSummary, isDryRun: boolean): string {
  const { kept, removed, locked, replacedFiles, lockedFiles, uncheckedFiles } = summary;
  const went = isDryRun ? 'would go' : 'removed';
  return [
    `${kept} kept, ${removed} ${went}`,
    locked === 0 ? '' : `, ${locked} locked`,
    replacedFiles + lockedFiles + uncheckedFiles === 0
      ? ''
      : `; replaced files of changes: ${replacedFiles} ${went}`,
    lockedFiles === 0 ? '' : `, ${lockedFiles} locked`,
    uncheckedFiles === 0 ? '' : `, ${uncheckedFiles} kept (the merged file could not be verified)`,
  ].join('');
}
