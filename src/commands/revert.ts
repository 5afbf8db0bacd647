import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import type { Session } from '../cli/connection/session.js';
import { decodeOptions } from '../cli/decoding/decode-flags.js';
import { selectionScope } from '../cli/kubernetes/selection-flags.js';
import type { Printer } from '../cli/output/printer.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { clusterRequest } from '../cli/sources/state-request.js';
import {
  REVERT_FLAGS,
  type RevertInput,
  revertArguments,
  revertDoubt,
} from '../cli/write/revert-arguments.js';
import { runRecovery } from '../cli/write/run-recovery.js';
import { writeTarget } from '../cli/write/write-target.js';
import { requireOnTimeline, timelineFlags } from '../tools/sources/restores.js';
import { DoubtfulChangesError } from '../tools/write/recovery/earlier-runs.js';
import { chooseRevert } from '../tools/write/recovery/revert-choice.js';

/** `revert`, which only etcdkit has: takes changes back. */
export default class Revert extends SourceCommand<typeof REVERT_FLAGS> {
  static override summary = 'Reverts a revision, or all changes to some keys since a time';
  static override description =
    'Restores the previous value and lease of each changed key, and deletes the keys that were created. A key means that key; a prefix has --prefix or ends with "/". Without a revision or time, reverts the last change of the key, or of an object such as "-n shop deployment/web". etcd stores no times, so a time needs Kubernetes, "backup follow" or an etcdkit member.\n\nShows the plan and asks for confirmation. A key that was changed again afterwards is a conflict, and so is one that a live lease holds. Nothing is then written, unless --overwrite or --keep-existing decides. With --merge, only a field that was changed again is a conflict. Names the parts of an action that the selection leaves out, and prints the command that undoes the revert. The command can be repeated: it never takes back its own writes, and if they may be another client\'s, it refuses and prints a line for each reading.\n\nKubernetes objects are restored as with "undelete"; statuses, Leases and the pods of controllers are left to Kubernetes. With a kubeconfig, existing objects are changed and deleted through the API server; without one, what is not safe is printed as a kubectl or helm command. --release alone reverts the last "helm uninstall" of that release. The exit code is 1 if there is nothing to revert, and 7 if some changes were not reverted.';
  static override knownAs = [
    'undo|rollback|reset|checkout|restore KEY => KEY # To revert the last change of a key',
    'reset REV [--hard|--soft] => --all-keys --start-rev REV --dry-run # To see how this revision and all later ones would be reverted',
    'revert [KEY] --to-revision=REV => KEY --start-rev REV --dry-run # To see how this revision and all later ones would be reverted',
    'undo|rollback|revert REV => --rev REV # To revert a revision',
    'undo|rollback|reset => --all-keys --since 10m --dry-run # To see how the last ten minutes would be reverted',
    'undo|rollback --rev=REVISIONS => --rev REVISIONS',
    'undo|rollback -n|--namespace=NAME => --namespace NAME --since 10m --dry-run',
    'rollout undo KIND NAME => --kind KIND --name NAME --dry-run # To see how its last change would be reverted',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'revert [options] [key]';
  static override changesCluster = true;
  static override examples = [
    '# The last change of a key\n<%= config.bin %> revert /app/color',
    '# One revision, as "history --limit 20" shows it\n<%= config.bin %> revert --rev 1200',
    '# All changes of a prefix from that revision on\n<%= config.bin %> revert /app/ --prefix --start-rev 1200',
    '# Older than the last compaction\n<%= config.bin %> revert --rev 1200 --from backups',
    '# Needs times: Kubernetes, "backup follow" or an etcdkit member\n<%= config.bin %> revert /app/ --prefix --since 10m',
    '# The last change of a Kubernetes object\n<%= config.bin %> revert -n shop deployment/web',
    '<%= config.bin %> revert --namespace shop --since 14:05 --dry-run',
    '# An old change, with later ones on top\n<%= config.bin %> revert --rev 1200 --merge --kubeconfig admin.conf',
    '# A "helm uninstall"\n<%= config.bin %> revert --release web --namespace shop',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = REVERT_FLAGS;

  protected override async execute(input: RevertInput): Promise<void> {
    const { flags } = input;
    const { terminal } = this;
    const asked = revertArguments(input);
    const format = this.requireFormat();
    const decoding = await decodeOptions(flags);
    const scope = asked.selection ? selectionScope(asked.selection) : asked.range;
    const request = clusterRequest(flags.from, { terminal, flags, format });
    await this.withKeys([request], scope, async ([source], session) => {
      const target = { ...(await writeTarget(session, input, terminal)), cluster: source };
      const chosen = await chooseRevert({
        ...asked,
        source,
        decoding,
        takesLeased: target.takesLeased,
        onNotice: noticesOn(terminal),
      }).catch((error: unknown) => {
        throw error instanceof DoubtfulChangesError
          ? revertDoubt(error, input, asked.changes, terminal)
          : error;
      });
      const connection = [...target.connection];
      if (flags.timeline > 0n) {
        await requireOnTimeline(source, Number(flags.timeline), chosen.runs.at(-1)?.last ?? 0);
        // The undo of this revert has no `--from`, so only a context can tell it the timeline.
        if (flags.from.length === 0) connection.push(...(await timelineFlags(source)));
      }
      const hasTimeline = connection.length > target.connection.length;
      const undoTimeline = hasTimeline ? undefined : target.undoTimeline;
      await runRecovery(
        { ...chosen, merges: flags.merge },
        { ...target, connection, undoTimeline },
        { asks: true },
      );
    });
  }

  /**
   * Uses the cluster of `--to` for the whole command. A revert can take back only the changes of
   * the cluster that it writes to, so the history has to be read from that cluster too.
   */
  protected override withSession<T>(
    work: (session: Session, printer: Printer) => Promise<T>,
  ): Promise<T> {
    const place = String(this.parsedArguments.flags.to);
    return super.withSession(async (session, printer) => work(await session.at(place), printer));
  }
}
