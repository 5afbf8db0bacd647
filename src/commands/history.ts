import type { Flags } from '../base/flags/declaration.js';
import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { readGoInteger } from '../base/go-numbers.js';
import { plainObject } from '../base/plain-value.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { periodOf, requireAtMostOne, sinceFlag, timeFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import { changeRecord, changeText } from '../cli/output/change-text.js';
import { RECORD_FORMATS, type RecordFormat, recordText } from '../cli/output/key-records.js';
import { mapped, writeOutput } from '../cli/output/output.js';
import { requireAllBackups } from '../cli/sources/open-keys.js';
import { chosenState, FROM_FLAG, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { sourceWords } from '../cli/sources/source-words.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { type DeletionReport, deletionReports } from '../cli/write/deletion-report.js';
import { clusterFlags, connectionFlags } from '../cli/write/undo-command.js';
import { isLatest } from '../tools/backup/recovery-target.js';
import type { DecodeOptions } from '../tools/decoding/decode-value.js';
import type { HistoryReader } from '../tools/read/history.js';
import type { OriginalChange } from '../tools/sources/change-origins.js';
import { namesCluster } from '../tools/sources/endpoint-text.js';

const FLAGS = {
  prefix: boolFlag('show the changes of all keys with this prefix'),
  ...FROM_FLAG,
  'start-rev': valueFlag('uint', '0', 'first revision to show'),
  'end-rev': valueFlag('uint', '0', 'last revision to show (default: the current one)', {
    aliases: ['to'],
  }),
  since: sinceFlag('show the changes after this time'),
  until: timeFlag('show no changes after this time'),
  limit: valueFlag('uint', '0', 'show only this many changes, the latest ones (0 to show all)'),
  summary: boolFlag('show only one line for each change, without values'),
  fields: boolFlag(
    'show one line for each change, with its time, author and changed fields (default with --since or --until, except for one key)',
  ),
  all: boolFlag('with times: also show heartbeats and the bookkeeping of Kubernetes'),
  ...OBJECT_FLAGS,
  ...DECODE_FLAGS,
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
};

type Values = FlagValues<typeof FLAGS>;

/** `history`, which only etcdkit has: shows what changed a key. */
export default class History extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows the changes of a key: revisions, leases, sizes and values';
  static override description =
    'Shows each change of a key with the difference to the value before, and says from which revision on changes are known. Reads the cluster together with the backups and the data directory of its context, or else the sources of --from. Where no source has the changes, it names the gap and shows the net difference across it. With --since, --until or --fields it shows times, and without a key it shows all keys. An etcdkit member, its log and stored changes know the times; under Kubernetes they are estimated from Leases. --namespace, --kind, --name, --selector and --release select Kubernetes objects, in place of the key. For a deleted namespace, the command that brings it back is printed.';
  static override knownAs = [
    'log|logs|reflog|whatchanged|changes|events|audit|versions KEY',
    'log|logs|reflog|whatchanged|changes|events|audit => --since 1h # To see what has changed',
    'log|logs|history KEY -n|--max-count=NUMBER => KEY --limit NUMBER',
    'log|logs|history -n|--max-count=NUMBER => --since 1h --limit NUMBER',
    'blame|annotate KEY => KEY # To see when a key was changed, and how',
    "show REV => '' --prefix --start-rev REV --end-rev REV # To see what a revision changed",
    'rollout history => --since 1h',
    'rollout history KIND NAME => --kind KIND --name NAME',
    'log|logs|events|blame|history KIND NAME => --kind KIND --name NAME',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'history [options] [key]';
  static override examples = [
    '# What has just happened\n<%= config.bin %> history --since 10m',
    '<%= config.bin %> history /app/settings',
    '# Also what the cluster has compacted\n<%= config.bin %> history --context prod -n shop --since yesterday',
    '<%= config.bin %> history /app/ --prefix --summary --from backup.db',
    '# When a Kubernetes namespace was deleted\n<%= config.bin %> history --namespace shop --summary',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  static override argumentMayBeEmpty = (
    index: number,
    { flags, given }: ParsedArguments<Flags>,
  ): boolean =>
    index === 0 &&
    (flags.prefix === true || !Object.keys(OBJECT_FLAGS).some((name) => given.has(name)));

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals, given } = input;
    const selection = selectionOf(flags);
    requireAtMostOne(
      given,
      ['since', 'start-rev'],
      ['until', 'time'],
      ['until', 'rev'],
      ['until', 'end-rev'],
    );
    const period = periodOf(flags);
    const showsTimes = (period.since ?? period.until) !== undefined || flags.fields;
    const isAll = showsTimes && positionals.length === 0 && !flags.prefix;
    const hasKey = (selection === undefined && !isAll) || flags.prefix;
    const [key, argument, surplus] = hasKey ? positionals : ['', ...positionals];
    if (key === undefined || surplus !== undefined) {
      throw badArguments(
        hasKey
          ? 'history needs a key and an optional snapshot, data directory or endpoint'
          : 'with --namespace, --kind or --name, history takes no key, only an optional source',
        {
          hint:
            key === undefined ? '--since 10m or --fields shows the changes of all keys' : undefined,
        },
      );
    }
    const format = this.requireFormat();
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const isMany = flags.prefix || !hasKey;
    const range = keyRange(key, undefined, { prefix: isMany, 'from-key': false });
    const { names, first } = sourceAndStart(flags, argument);
    const chosen = chosenState(flags, Number(flags['end-rev']));
    const { terminal } = this;
    const reading = { readsChanges: true, state: chosen };
    const { request, wanted } = await stateRequest(names, { terminal, flags, format }, reading);
    const until = period.until ?? wanted.moment;
    const isToEnd = isLatest(chosen) && until === undefined;
    const decoding = await decodeOptions(flags);
    const hasLines = flags.summary || (given.has('fields') ? flags.fields : isMany);
    const hasTarget = connectionFlags(input).length > 0 && !names.some(namesCluster);
    const view =
      showsTimes || until
        ? new (await import('../cli/read/timed-view.js')).TimedView({
            terminal,
            since: period.since,
            until,
            decoding,
            registryPrefix: selection?.registryPrefix,
            format: recordFormat,
            layout: hasLines ? 'lines' : 'values',
            showsKey: isMany,
            folds: isMany && !flags.all,
            connection:
              names.length === 0 || hasTarget
                ? [...sourceWords(input, names), ...clusterFlags(input)]
                : undefined,
          })
        : undefined;
    const { HistoryReader } = await import('../tools/read/history.js');
    const reader = new HistoryReader({ range, selection, decoding });
    const scope = selection === undefined ? range : selectionScope(selection);
    const limit = Number(flags.limit);
    let latest: readonly (() => string)[] = [];
    await this.withKeys([request], scope, async ([source]) => {
      const lineOf = lineWriter({ ...decoding, showsKey: isMany }, flags, recordFormat);
      const asked = { from: first, to: wanted.state.revision };
      const span = (await view?.narrow(source, asked)) ?? asked;
      for await (const changes of reader.changes(source, span)) {
        const entries = view?.entries(changes) ?? changes.map((change) => () => lineOf(change));
        if (limit > 0) latest = [...latest, ...entries].slice(-limit);
        else
          await writeOutput(
            terminal,
            mapped(entries, (text) => text()),
          );
      }
      for (const text of latest) await this.write(text());
      const reports = await deletionReports(reader.objects?.deletions ?? [], input, names, isToEnd);
      const isAfterEnd =
        source.kind !== 'cluster' &&
        source.parts !== undefined &&
        span.from > (await source.revisions()).current;
      const isPartial =
        isAfterEnd ||
        reader.gaps.length > 0 ||
        Math.max(2, span.from) <= reader.compacted ||
        Boolean(source.missing?.length || source.caveat);
      const hasDeletion = reader.gaps.some((gap) => gap.hasDeletion);
      const none =
        isPartial && (isMany || showsTimes || hasDeletion) ? 'no change is known' : 'no changes';
      await this.write(endText(reader, recordFormat, reports, none) + (view?.endText() ?? ''));
      if (reader.count === 0 && !isMany && first === 0 && isToEnd && format === 'simple') {
        const source = showsTimes ? ', and --from names a source without a key' : '';
        terminal.error(`--prefix shows all keys that begin with this one${source}\n`);
      }
      if (source.doubts && span.from === 0 && reader.compacted > 0 && format === 'simple')
        terminal.error('--start-rev 1 and --since also read what only the log has\n');
      await this.tellDamage(source);
      requireAllBackups(source);
    });
    if (selection !== undefined) requireDecided(selection);
    reader.objects?.requireMatch(names.join(' + ') || 'the cluster', reader.compacted);
    requireDecrypted(decoding);
  }
}

/**
 * Returns the sources to read and the first revision. `--from NUMBER` is the earlier spelling of
 * `--start-rev`.
 * @throws CommandFailure
 */
function sourceAndStart(
  { from, 'start-rev': start }: Values,
  argument: string | undefined,
): { readonly names: readonly string[]; readonly first: number } {
  const revisionOf = (text: string) => readGoInteger(text, false, 0);
  const revision = from.map(revisionOf).findLast((each) => each !== undefined) ?? start;
  const names = sourceNames(
    from.filter((text) => revisionOf(text) === undefined),
    argument,
  );
  if (start === 0n || start === revision) return { names, first: Number(revision) };
  const hint = `for a source whose name is a number, write ./${revision}`;
  throw badArguments(`two first revisions are given: ${revision} and ${start}`, { hint });
}

function lineWriter(
  options: DecodeOptions & { readonly showsKey: boolean },
  flags: Values,
  format: RecordFormat | undefined,
): (change: OriginalChange) => string {
  const textOptions = { ...options, showsValues: !flags.summary };
  return (change) =>
    format === undefined
      ? `${changeText(change, textOptions)}\n`
      : changeRecord(change, format, options);
}

function endText(
  { count, revision, compacted, gaps }: HistoryReader,
  format: RecordFormat | undefined,
  deletions: readonly DeletionReport[],
  none: string,
): string {
  if (format !== undefined) {
    const missing = gaps.map(({ from, to, hasDeletion }) =>
      plainObject([
        ['from', from],
        ['to', to],
        ...(hasDeletion ? [['deleted', true] as const] : []),
      ]),
    );
    const summary = {
      changes: count,
      revision,
      compacted,
      ...(gaps.length > 0 && { gaps: missing }),
      ...(deletions.length > 0 && { deleted_namespaces: deletions.map(({ record }) => record) }),
    };
    return recordText({ summary }, format);
  }
  const gapLines = gaps.map(({ from, to, hasDeletion }) => {
    const which = from === to ? `revision ${from} is` : `revisions ${from} to ${to} are`;
    return `${which} in no backup${hasDeletion ? '; the key was deleted then' : ''}\n`;
  });
  const changes = count === 0 ? none : `${count} ${count === 1 ? 'change' : 'changes'}`;
  const gone = compacted === 0 ? '' : `; those before revision ${compacted} are compacted`;
  const namespaces = deletions.map(({ text }) => text).join('');
  return `${gapLines.join('')}${changes} up to revision ${revision}${gone}\n${namespaces}`;
}
