import type { Flags } from '../base/flags/declaration.js';
import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { readGoInteger } from '../base/go-numbers.js';
import { plainObject } from '../base/plain-value.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { periodOf, requireAtMostOne, timeFlag } from '../cli/frame/args/time-flags.js';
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
import { wantedState } from '../cli/sources/chosen-time.js';
import { sourceOptions } from '../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { type DeletionReport, deletionReports } from '../cli/write/deletion-report.js';
import { clusterFlags } from '../cli/write/undo-command.js';
import { isLatest } from '../tools/backup/recovery-target.js';
import type { DecodeOptions } from '../tools/decoding/decode-value.js';
import type { HistoryReader } from '../tools/read/history.js';
import type { OriginalChange } from '../tools/sources/change-origins.js';
import type { SourceOptions } from '../tools/sources/open/open-source.js';
import { needsUnpacking } from '../tools/sources/open/source-kind.js';
import type { HistorySources } from '../tools/sources/open/stored-history.js';

const FLAGS = {
  prefix: boolFlag('show the changes of all keys with this prefix'),
  from: valueFlag('string', '', 'snapshot, backups, data directory or endpoint to read'),
  'start-rev': valueFlag('uint', '0', 'first revision to show'),
  'end-rev': valueFlag('uint', '0', 'last revision to show (default: the current one)', {
    aliases: ['to'],
  }),
  since: timeFlag('show the changes after this time'),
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
    'Shows each change of a key that no compaction has removed, with the difference to the value before, and says from which revision on changes are known. Reads the cluster, or the named snapshot, database file, data directory or endpoint. In a directory or bucket of backups it reads all backups and stored changes, and so shows changes that the cluster has compacted. With --since, --until or --fields it shows times, and without a key it shows all keys. An etcdkit member, its log and stored changes know the times; under Kubernetes they are estimated from Leases. --namespace, --kind, --name, --selector and --release select Kubernetes objects, in place of the key. For a deleted namespace, the command that brings it back is printed.';
  static override usage = 'history [options] <key> [snapshot, backups, data dir or endpoint]';
  static override examples = [
    '# What has just happened\n<%= config.bin %> history --since 10m',
    '<%= config.bin %> history /app/settings',
    '<%= config.bin %> history /app/ --prefix --summary backup.db',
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
      );
    }
    const format = this.requireFormat('simple', ...RECORD_FORMATS);
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const isMany = flags.prefix || !hasKey;
    const range = keyRange(key, undefined, { prefix: isMany, 'from-key': false });
    const { name, first } = sourceAndStart(flags, argument);
    const chosen = chosenState(flags, Number(flags['end-rev']));
    const { state, moment } = await wantedState(name, chosen);
    const until = period.until ?? moment;
    const isToEnd = isLatest(chosen) && until === undefined;
    const decoding = await decodeOptions(flags);
    const options = sourceOptions({
      terminal: this.terminal,
      flags,
      format,
      state,
      readsRevisions: true,
    });
    const { parts: all, compacted, problems } = await partsOf(name, first, options);
    const parts = all.filter(
      (part) =>
        part === all.at(-1) || (part.untilMillis ?? Infinity) >= (period.since?.millis ?? 0),
    );
    const hasLines = flags.summary || (given.has('fields') ? flags.fields : isMany);
    const view =
      showsTimes || until
        ? new (await import('../cli/read/timed-view.js')).TimedView({
            terminal: this.terminal,
            since: period.since,
            until,
            decoding,
            registryPrefix: selection?.registryPrefix,
            format: recordFormat,
            layout: hasLines ? 'lines' : 'values',
            showsKey: isMany,
            folds: isMany && !flags.all,
            connection: name === undefined ? clusterFlags(input) : undefined,
          })
        : undefined;
    const { HistoryReader } = await import('../tools/read/history.js');
    const reader = new HistoryReader({ range, selection, decoding, compacted });
    const scope = selection === undefined ? range : selectionScope(selection);
    const limit = Number(flags.limit);
    let latest: readonly (() => string)[] = [];
    for (const part of parts) {
      await this.withKeys([part.source], scope, async ([source]) => {
        if (source === undefined) return;
        const lineOf = lineWriter({ ...decoding, showsKey: isMany }, flags, recordFormat);
        const wanted = (await view?.narrow(source, part, part === all[0])) ?? part;
        for await (const changes of reader.changes(source, wanted)) {
          const entries = view?.entries(changes) ?? changes.map((change) => () => lineOf(change));
          if (limit === 0)
            await writeOutput(
              this.terminal,
              mapped(entries, (text) => text()),
            );
          else latest = [...latest, ...entries].slice(-limit);
        }
        if (part === parts.at(-1)) {
          for (const text of latest) await this.write(text());
          const deletions = reader.objects?.deletions ?? [];
          const reports = await deletionReports(deletions, input, name, isToEnd);
          await this.write(endText(reader, recordFormat, reports) + (view?.endText() ?? ''));
          const isWholeHistory = first === 0 && isToEnd;
          if (reader.count === 0 && !isMany && isWholeHistory && format === 'simple') {
            const source = showsTimes ? ', and --from names a source without a key' : '';
            this.terminal.error(`--prefix shows all keys that begin with this one${source}\n`);
          }
        }
        await this.tellDamage(source);
      });
    }
    if (problems.length > 0) {
      const hint = 'What is shown may be incomplete.';
      throw new CommandFailure(ExitCode.Error, problems.join('\n'), { hint });
    }
    if (selection !== undefined) requireDecided(selection);
    reader.objects?.requireMatch(name ?? 'the cluster', reader.compacted);
    requireDecrypted(decoding);
  }
}

/**
 * Returns the source to read and the first revision. `--from NUMBER` is the earlier spelling of
 * `--start-rev`.
 * @throws CommandFailure
 */
function sourceAndStart(
  { from, 'start-rev': start }: Values,
  argument: string | undefined,
): { readonly name: string | undefined; readonly first: number } {
  const revision = from === '' ? start : readGoInteger(from, false, 0);
  if (revision === undefined) {
    if (argument === undefined) return { name: from, first: Number(start) };
    const message = `two sources are given: ${from} and ${argument}`;
    throw badArguments(message);
  }
  if (start === 0n || start === revision) return { name: argument, first: Number(revision) };
  const hint = `for a source whose name is a number, write ./${from}`;
  const message = `two first revisions are given: ${revision} and ${start}`;
  throw badArguments(message, { hint });
}

/** Returns what to read: several backups of a directory or bucket, and otherwise one source. */
async function partsOf(
  name: string | undefined,
  from: number,
  options: SourceOptions,
): Promise<HistorySources> {
  const to = options.state?.revision;
  if (name === undefined) return { parts: [{ source: undefined, from, to }], problems: [] };
  if (await needsUnpacking(name)) {
    const { storedHistory } = await import('../tools/sources/open/stored-history.js');
    const stored = await storedHistory(name, from, options);
    if (stored !== undefined) return stored;
  }
  return { parts: [{ source: { ...options, location: name }, from, to }], problems: [] };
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
  { count, revision, compacted = 0, gaps }: HistoryReader,
  format: RecordFormat | undefined,
  deletions: readonly DeletionReport[],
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
  const changes = count === 0 ? 'no changes' : `${count} ${count === 1 ? 'change' : 'changes'}`;
  const gone = compacted === 0 ? '' : `; those before revision ${compacted} are compacted`;
  const namespaces = deletions.map(({ text }) => text).join('');
  return `${gapLines.join('')}${changes} up to revision ${revision}${gone}\n${namespaces}`;
}
