import type { Flags, SecretText } from '../base/flags/declaration.js';
import { splitLogin } from '../base/flags/secret-flags.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments } from '../cli/exit.js';
import { ActionPrinter } from '../cli/history/action-printer.js';
import {
  HISTORY_FLAGS,
  type HistoryInput,
  historyArguments,
} from '../cli/history/history-arguments.js';
import { historyLayout } from '../cli/history/history-layout.js';
import { HistoryPrinter, revertFlags } from '../cli/history/history-printer.js';
import { OBJECT_FLAGS, requireDecided, selectionScope } from '../cli/kubernetes/selection-flags.js';
import { RECORD_FORMATS, recordFormatOf } from '../cli/output/key-records.js';
import { requireKeyMeant } from '../cli/sources/key-or-source.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { stateRequest } from '../cli/sources/state-request.js';
import { type HistorySummary, historyQuestion } from '../tools/read/history-question.js';
import { isEndpoint } from '../tools/sources/endpoint-text.js';
import { actionsQuestion } from '../tools/write/actions/actions-question.js';

/**
 * `history`, which only etcdkit has: lists the changes of keys or Kubernetes objects, one by one or
 * grouped into actions.
 */
export default class History extends SourceCommand<typeof HISTORY_FLAGS> {
  static override summary = 'Shows the history of a key: revisions, leases, sizes and values';
  static override description =
    'Lists the changes of a key or prefix since the last compaction, each as a diff against the previous value. Without a key, --limit, --rev A..B, --since, --until, --fields and --actions show all keys.\n\nOn a terminal, the changes of many keys are grouped into actions, such as an apply, a "helm upgrade" or a deletion with its cascade, each with the command that reverts it. --actions does that in a pipe and in JSON, and --fields lists individual changes. One key gets a table with the time, user, value and lease of each change and the cause of a deletion, where they are known.\n\netcd stores no times. --since, --until and --time need Kubernetes, whose Leases give estimates, or the times that "backup follow" or an etcdkit member records. In a pipe, times are shown with these flags, --fields and --actions.\n\nReads the cluster together with the backups and the data directory of its context, or else the sources of --from. Where no source has the changes, it shows the net difference across the gap, and exits with 7. So it does if a start is given, and changes after it are compacted. It reads through restores of the cluster, and shows each as one line; --timeline reads what a restore has dropped.\n\n--namespace, --kind, --name, --selector and --release select Kubernetes objects, in place of the key; beside --namespace, so does KIND/NAME. For a deleted namespace, the command that restores it is printed.';
  static override knownAs = [
    'log|logs|reflog|whatchanged|changes|events|audit|versions KEY',
    'log|logs|reflog|whatchanged|changes|events|audit => --limit 20 # To see what has changed',
    'log|logs|history KEY -n|--max-count=NUMBER => KEY --limit NUMBER',
    'log|logs|history -n|--max-count=NUMBER => --limit NUMBER',
    'blame|annotate KEY => KEY # To see when a key was changed, and how',
    "show REV => '' --prefix --start-rev REV --end-rev REV # To see what a revision changed",
    'rollout history => --since 1h',
    'rollout history KIND NAME => --kind KIND --name NAME',
    'log|logs|events|blame|history KIND NAME => --kind KIND --name NAME',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'history [options] [key]';
  static override examples = [
    '# The latest changes of all keys\n<%= config.bin %> history --limit 20',
    '<%= config.bin %> history /app/settings',
    '<%= config.bin %> history /app/ --prefix --summary --from backup.db',
    '# For a script\n<%= config.bin %> history --rev 1200.. --actions -w jsonl',
    '# Needs times: Kubernetes, "backup follow" or an etcdkit member\n<%= config.bin %> history --since 10m',
    '# One Kubernetes object\n<%= config.bin %> history -n shop deployment/web',
    '# When a Kubernetes namespace was deleted\n<%= config.bin %> history --namespace shop --summary',
    '# Before the last compaction, with the backups of a context\n<%= config.bin %> history --context prod -n shop --since yesterday',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = HISTORY_FLAGS;
  static override argumentMayBeEmpty = (
    index: number,
    { flags, given }: ParsedArguments<Flags>,
  ): boolean =>
    index === 0 &&
    (flags.prefix === true || !Object.keys(OBJECT_FLAGS).some((name) => given.has(name)));

  protected override async execute(input: HistoryInput): Promise<void> {
    const { flags } = input;
    const { terminal } = this;
    const asked = historyArguments(input);
    const { names, range, selection, period } = asked;
    const format = this.requireFormat();
    const reading = { readsChanges: true, state: asked.end };
    const atEnd = { terminal, format, flags: { ...flags, rev: asked.end.revision ?? 0 } };
    const { request, wanted } = await stateRequest(names, atEnd, reading);
    // In `wal grep`, the same flag selects. With a password, it is clearly meant as a login.
    const login = splitLogin(this.parsedArguments.flags.user as SecretText);
    const namesUser = login.user !== '' && login.password === undefined;
    if (
      namesUser &&
      this.parsedArguments.given.has('user') &&
      request &&
      !(await isEndpoint(nodeFs, String(request.location)))
    )
      throw badArguments('--user logs in, which files do not need, and selects no changes', {
        hint: '"etcdkit wal grep --user" finds the requests of a user',
      });
    const decoding = await decodeOptions(flags);
    const isForPerson = format === 'simple' && terminal.outIsTerminal === true;
    const layout = historyLayout(input, asked, wanted, isForPerson);
    // A suggested `revert` names the timeline of its revisions. To learn it, the backups of a
    // context must be opened, which is worth it only if such a command is printed.
    const hasAdvice =
      layout === 'timed changes' && format === 'simple' && range.rangeEnd.length > 0;
    const times = {
      decoding,
      registryPrefix: selection?.registryPrefix,
      onNotice: noticesOn(terminal),
      since: period.since,
      until: period.until ?? wanted.moment,
    };
    const options = {
      range,
      selection,
      decoding,
      scope: selection && selectionScope(selection),
      from: asked.first,
      to: wanted.state.revision,
      // Times are costly, and are read only if they are shown. A terminal always shows them.
      period: layout !== 'changes' || isForPerson ? times : undefined,
      namesTimeline: names.length > 0 || layout === 'actions' || hasAdvice,
    };
    const shown = { ...asked, input, terminal, decoding, format: recordFormatOf(format) };
    const history = new HistoryPrinter({
      ...shown,
      isForPerson,
      hasTimes: layout === 'timed changes',
    });

    // The last record of JSON counts all changes, so they must all be read.
    const maySkipEarlier = flags.limit > 0n && format === 'simple';
    let summary: HistorySummary;
    if (layout === 'actions') {
      const question = actionsQuestion({ ...options, limit: Number(flags.limit), maySkipEarlier });
      const connection = revertFlags(input, names, this.terminal);
      const printer = new ActionPrinter({ ...shown, history, connection });
      summary = await this.answer([request], question, printer);
    } else {
      const enoughTest = maySkipEarlier ? history.limitTest : undefined;
      try {
        summary = await this.answer(
          [request],
          historyQuestion({ ...options, enoughTest }),
          history,
        );
      } catch (error) {
        await history.interrupt();
        throw error;
      }
    }
    if (selection !== undefined) requireDecided(selection);
    else if (summary.count === 0)
      await requireKeyMeant(
        { ...input, name: 'history', argv: this.argv, terminal: this.terminal },
        ['', '--prefix'],
      );
    summary.requireMatch(names.join(' + ') || 'the cluster');
    requireDecrypted(decoding);
  }
}
