import type { Flags } from '../base/flags/declaration.js';
import { isLatest } from '../base/recovery-target.js';
import { EMPTY_HINT } from '../cli/args/empty-values.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { chosenState } from '../cli/sources/source-flags.js';
import { stateRequest } from '../cli/sources/state-request.js';
import { runUndelete } from '../cli/write/run-undelete.js';
import {
  UNDELETE_FLAGS,
  type UndeleteInput,
  undeleteArguments,
  undeleteDoubt,
  undeleteRange,
} from '../cli/write/undelete-arguments.js';
import { DoubtfulChangesError } from '../tools/write/recovery/earlier-runs.js';

/** `undelete`, which only etcdkit has: restores deleted keys. */
export default class Undelete extends SourceCommand<typeof UNDELETE_FLAGS> {
  static override summary = 'Restores deleted keys or Kubernetes objects';
  static override description =
    'Restores the keys that existed at --rev or --time and are gone now, with the values and leases they had then. A key means that key; a prefix has --prefix or ends with "/". Without a revision or time, reverts the last deletion of the key, or the deletions since the last write below the prefix, or reads the latest state of a single --from; if that is from after the deletion, its history and older backups are searched. If older deletions could be meant too, or the cluster has later values than --from, it lists the choices and exits with 128. If a key exists with other content, a lease is gone or the source is incomplete, nothing is written, unless a flag decides that. Says where the keys come from, and asks if they may be outdated. Reports what else was deleted in the same action. If the command is interrupted, you can run it again. --since and --start-rev restore everything that was deleted from a time or a revision on. --namespace, --kind, --name, --selector and --release select Kubernetes objects instead of a prefix. Objects are restored with their UIDs and their dependents, in an order that running controllers accept. The exit code is 1 if nothing matches, and 7 if a key or an object is not back.';
  static override knownAs = [
    'restore|recover|unrm|undel|resurrect [KEY] => KEY # To restore a deleted key',
    'restore|recover|undelete KIND NAME => --kind KIND --name NAME',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'undelete [options] [key] [range_end]';
  static override changesCluster = true;
  static override examples = [
    '# The last deletion of a key\n<%= config.bin %> undelete /app/color',
    '<%= config.bin %> undelete /app/ --prefix --rev 1200',
    '# Needs times: Kubernetes, "backup follow" or an etcdkit member\n<%= config.bin %> undelete /app/ --prefix --since 10m',
    '# After "helm uninstall"\n<%= config.bin %> undelete --release web --namespace shop',
    '# Older than the last compaction\n<%= config.bin %> undelete /app/ --prefix --from backup.db',
    '# A Kubernetes namespace, as it was before its deletion began\n<%= config.bin %> undelete --namespace shop',
    '<%= config.bin %> undelete -n shop deployment/web --dry-run',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = UNDELETE_FLAGS;

  /**
   * The prefix may be empty, and then stands for all keys. With `--overwrite` that is refused,
   * unless a range end or `--from-key` is given: `undelete "$PREFIX" --overwrite` in a script whose
   * variable is unset would otherwise reset every key.
   */
  static override argumentMayBeEmpty(index: number, input: ParsedArguments<Flags>): boolean {
    const { flags, positionals } = input;
    if (positionals.length > 1 || !flags.overwrite || flags['from-key']) return index === 0;
    const hint = `${EMPTY_HINT}; to overwrite all keys, add --from-key`;
    const message = 'the prefix must not be empty with --overwrite';
    throw badArguments(message, { hint });
  }

  protected override async execute(input: UndeleteInput): Promise<void> {
    const { flags } = input;
    const { terminal } = this;
    const asked = undeleteArguments(input);
    const format = this.requireFormat();
    const searchesHistory = asked.period.since !== undefined || isLatest(chosenState(flags));
    const { request, wanted } = await stateRequest(
      flags.from,
      { terminal, flags, format },
      { readsChanges: searchesHistory },
    );
    const undeletion = { ...asked, input, request, wanted, range: undeleteRange(input, asked) };
    await this.withSession((session) =>
      runUndelete(undeletion, this.readerOf(session)).catch((error: unknown) => {
        throw error instanceof DoubtfulChangesError
          ? undeleteDoubt(error, input, asked, this.terminal)
          : error;
      }),
    );
  }
}
