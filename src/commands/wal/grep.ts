import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { type ChosenKeys, keysAfterSource } from '../../cli/frame/args/grammar.js';
import {
  momentOf,
  type Period,
  periodOf,
  requireAtMostOne,
  sinceFlag,
  timeFlag,
} from '../../cli/frame/args/time-flags.js';
import { DatabaseCommand } from '../../cli/frame/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { SELECTION_FLAGS, selectionOf } from '../../cli/kubernetes/selection-flags.js';
import type { OutputFormat } from '../../cli/output/output-format.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import {
  kubernetesEntryText,
  rowWithObjects,
  yamlEntryText,
} from '../../cli/wal/entry-documents.js';
import type { EntryText } from '../../cli/wal/entry-dump.js';
import { entryJson, marksText } from '../../cli/wal/entry-rows.js';
import { LineBatch } from '../../cli/wal/line-batch.js';
import { LOG_FLAGS } from '../../cli/wal/log-flags.js';
import { type LogDisplay, logPaths, withLog } from '../../cli/wal/log-reading.js';
import { chosenRevisions, REVISION_FLAGS } from '../../cli/wal/revision-range.js';
import { entryKindsOf, SEARCH_FLAGS, searchOf, unknownKind } from '../../cli/wal/search-flags.js';
import type { TableOptions } from '../../cli/wal/view/entry-table.js';
import { printWal } from '../../cli/wal/view/print-entries.js';
import { lastOf, showsSummary, VIEW_FLAGS } from '../../cli/wal/view-flags.js';
import { OUTCOME_KINDS, type OutcomeKind } from '../../storage/offline/outcome-kinds.js';
import type { ScannedRecord } from '../../storage/offline/scan-records.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import {
  type ObjectSelector,
  type Selection,
  SeveralRegistriesError,
} from '../../tools/decoding/object-selector.js';
import { nothingSelected } from '../../tools/decoding/selection-matches.js';
import { entriesOfPeriod } from '../../tools/read/log-period.js';
import { selectorOfLog } from '../../tools/read/log-selection.js';
import { MemberSurvey } from '../../tools/read/wal-view/member-survey.js';
import { WalView } from '../../tools/read/wal-view/wal-view.js';
import { type LogQuery, type LogSearchResult, searchLog } from '../../tools/replay/log-search.js';
import { MatchSpan } from '../../tools/replay/outcomes/may-match.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { type EntrySearch, writeFilter } from '../../tools/wal/entry-search.js';
import { FoundEntries } from '../../tools/wal/found-entries.js';
import { withWrites } from '../../tools/wal/written-keys.js';

const FLAGS = {
  ...SEARCH_FLAGS,
  key: { ...SEARCH_FLAGS.key, hidden: true },
  ...MEMBER_FLAGS,
  from: valueFlag('string', '', 'the data directory, WAL directory, file or archive to read', {
    aliases: ['data-dir'],
  }),
  ...VIEW_FLAGS,
  ...SELECTION_FLAGS,
  kind: valueFlag(
    'strings',
    '',
    `${SEARCH_FLAGS.kind.description}; or Kubernetes objects of some kinds, spelled as for kubectl`,
  ),
  outcome: valueFlag('strings', '', `entries with these outcomes: ${OUTCOME_KINDS.join(', ')}`),
  'only-matching': boolFlag('print only the matching operations of a transaction'),
  ...DECODE_FLAGS,
  ...REVISION_FLAGS,
  since: sinceFlag('entries whose requests were sent after this time'),
  until: timeFlag('entries whose requests were sent before this time'),
  time: timeFlag('search the WAL as it was at this time, like --until'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to read'),
  'end-index': valueFlag('uint', String(2n ** 64n - 1n), 'index before which to stop'),
  ...LOG_FLAGS,
};

/** Exit code if nothing was found, as for grep. */
const EXIT_NOTHING = 1;
/** Exit code after an error, as for grep. */
const EXIT_TROUBLE = 2;

/**
 * What the command line asks for. Only once the log is open can the `selection` of Kubernetes
 * objects be turned into keys, and the `period` into indexes of entries.
 */
interface GrepRequest extends Omit<LogQuery, 'span'> {
  readonly selection: Selection | undefined;
  readonly period: Period;
  readonly format: OutputFormat;
  readonly printsOnlyMatching: boolean;
  readonly last: number | undefined;
}

/** What is needed to print one readable line for each entry. */
interface Summary extends TableOptions {
  readonly survey: MemberSurvey;
}

/** `wal grep`, which only etcdkit has: finds entries of a write-ahead log. */
export default class WalGrep extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Finds the WAL entries that changed a key';
  static override description =
    'Prints the WAL entries selected by key, value, kind, user (if authentication was enabled), revision or time (in a WAL of etcdkit, or under Kubernetes). The expiry or revocation of a lease counts as a write of its keys. Each has its outcome, for which the database beside the WAL is read too. Entries that a later leader overwrote are printed only with --outcome not-committed. Several files are given as arguments, in place of --from. Also reads the WAL of a running member, and skips corrupt records. A terminal gets one readable line for each entry. In a pipe or with --full, Kubernetes objects are shown as YAML below their entries, and --namespace, --kind and --name select them. Exits with 1 if nothing is found, and with 7 if a part of the WAL cannot be read.';
  static override knownAs = ['wal find|search|blame'];
  static override formats = ['simple', 'json', 'k8s', 'yaml'] as const;
  static override usage = 'wal grep [options] [key] --from <data dir, WAL dir or file>';
  static override examples = [
    '<%= config.bin %> wal grep /app/config --from default.etcd',
    '<%= config.bin %> wal grep /app/ --prefix --from default.etcd --kind delete_range,txn --user alice',
    '<%= config.bin %> wal grep --from default.etcd --value db.example.com --only-matching',
    '<%= config.bin %> wal grep --from default.etcd --since 14:00 --until 14:05',
    '<%= config.bin %> wal grep --from default.etcd --outcome refused',
    '<%= config.bin %> wal grep --from default.etcd --rev 1200..1300',
    '# Kubernetes objects\n<%= config.bin %> wal grep --from /var/lib/etcd --namespace shop --kind deploy --name web',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const keys = keysAfterSource(input, flags.from);
    const request = requestOf(input, keys, this.requireFormat());
    const write = (content: string | Uint8Array) => this.write(content);
    try {
      const paths = logPaths(await this.openMembers(keys.rest), 'wal grep');
      const summary = this.#summary(input, request.format);
      const decoding = await decodeOptions(flags);
      const span = new MatchSpan(request.search);
      const onRecord = (record: ScannedRecord): void => {
        span.onRecord(record);
        summary?.survey.onRecord(record);
      };
      const reading = { ...flags, onRecord };
      await withLog(this.terminal, write, paths, reading, (log, display) =>
        grep(log, display, { ...request, span }, decoding, summary),
      );
    } catch (error) {
      throw grepFailure(error);
    }
  }

  #summary(input: ParsedArguments<typeof FLAGS>, format: OutputFormat): Summary | undefined {
    const { terminal } = this;
    if (!showsSummary(input, format, terminal)) return undefined;
    return { terminal, listsFields: input.flags.fields, survey: new MemberSurvey() };
  }
}

/** @throws CommandFailure if the flags are wrong */
function requestOf(
  { flags, given }: ParsedArguments<typeof FLAGS>,
  keys: ChosenKeys,
  format: OutputFormat,
): GrepRequest {
  // `--kind` takes kinds of entries, such as `put`, and kinds of Kubernetes objects, such as `pod`.
  // A word that can be both, such as `lease`, means entries.
  const isOfEntries = (word: string) => entryKindsOf(word).length > 0;
  const search = searchOf({ ...flags, kind: flags.kind.filter(isOfEntries).join() }, keys);
  const objectKinds = flags.kind.filter((word) => !isOfEntries(word));
  const selection = selectionOf({ ...flags, kind: objectKinds });
  const revisions = chosenRevisions(flags);
  requireAtMostOne(given, ['until', 'time']);
  const { since, until = momentOf(flags.time, '--time') } = periodOf(flags);
  return {
    search,
    selection,
    revisions,
    period: { since, until },
    outcomeKinds: flags.outcome.map(outcomeKindOf),
    range: { from: Number(flags['start-index']), to: Number(flags['end-index']) - 1 },
    format,
    printsOnlyMatching: flags['only-matching'],
    last: lastOf({ flags, given }),
  };
}

/**
 * Searches an open log, and prints the entries that are found.
 * @throws CommandFailure if no entry is found, or if a part of the log cannot be read
 */
async function grep(
  log: MemberLog,
  display: LogDisplay,
  request: GrepRequest & Pick<LogQuery, 'span'>,
  decoding: DecodeOptions,
  summary: Summary | undefined,
): Promise<void> {
  const { selection, revisions, outcomeKinds, span } = request;
  const objects = selection && (await selectedObjects(log, selection, decoding));
  const search = { ...request.search, objects };
  const wholeText = entryTextOf(request.format, decoding, revisions !== undefined);
  const entryText = request.printsOnlyMatching ? onlyMatching(wholeText, search) : wholeText;
  const range = await rangeInPeriod(log, display, request, decoding);
  const query = { search, range, span, revisions, outcomeKinds };
  const searching = { log, display, query, last: request.last };
  const { count, limits } = await (summary
    ? printSummary(searching, summary, decoding)
    : printInFull(searching, entryText));
  display.requireComplete(limits);
  requireDecrypted(decoding);
  if (count > 0) return;
  const where = 'in the entries that were searched';
  throw new NothingFound(EXIT_NOTHING, objects && nothingSelected(objects, where).message);
}

interface Searching extends Pick<GrepRequest, 'last'> {
  readonly log: MemberLog;
  readonly display: LogDisplay;
  readonly query: LogQuery;
}

/** Searches without printing, because only the end shows which matches are the last ones. */
async function findEntries({ log, query, last }: Searching) {
  const found = new FoundEntries(last);
  const result = await searchLog(log, query, {
    findOutcomes: () => log.outcomes(),
    onMatch: (entry) => void found.add(entry),
  });
  return { result, choice: found.choice() };
}

async function printSummary(
  searching: Searching,
  { survey, ...table }: Summary,
  decoding: DecodeOptions,
): Promise<LogSearchResult> {
  const { log, display, query } = searching;
  const { result, choice } = await findEntries(searching);
  if (result.count === 0) return result;
  const view = await WalView.of(nodeFs, { log, survey }, decoding);
  const shown = { ...choice, withReplaced: true, isWantedWrite: writeFilter(query.search) };
  await printWal(view, shown, { ...table, write: display.write });
  return result;
}

async function printInFull(searching: Searching, entryText: EntryText): Promise<LogSearchResult> {
  const { log, display, query, last } = searching;
  const isWanted = last === undefined ? () => true : (await findEntries(searching)).choice.isWanted;
  const lines = new LineBatch(display.write);
  return searchLog(log, query, {
    findOutcomes: () => display.outcomesOf(log),
    onMatch: (entry, content) => {
      const text = isWanted(entry) ? entryText(entry, content) : undefined;
      return text === undefined ? undefined : lines.add(text);
    },
  }).finally(() => lines.flush());
}

/**
 * @throws CommandFailure if a kind of Kubernetes objects is unknown
 * @throws SeveralRegistriesError
 */
async function selectedObjects(
  log: MemberLog,
  selection: Selection,
  decoding: DecodeOptions,
): Promise<ObjectSelector> {
  const { selector, unknownKinds } = await selectorOfLog(log, selection, decoding);
  if (unknownKinds.length === 0) return selector;
  throw unknownKind(unknownKinds.join(), {
    hint: 'this WAL has no Kubernetes objects of that kind either',
  });
}

/** Narrows the indexes to search to those of `--since` and `--until`, if these are given. */
async function rangeInPeriod(
  log: MemberLog,
  display: LogDisplay,
  { range, period }: GrepRequest,
  decoding: DecodeOptions,
): Promise<LogQuery['range']> {
  if (period.since === undefined && period.until === undefined) return range;
  const onNotice = (line: string) => display.tell(`${line}\n`);
  return entriesOfPeriod(log.reader, range, { ...period, decoding, onNotice });
}

class NothingFound extends CommandFailure {}

/**
 * Gives an error its exit code. As with grep, 1 means that nothing was found, so ordinary failures
 * exit with 2. Wrong arguments and an incomplete result keep their own codes.
 */
function grepFailure(error: unknown): unknown {
  if (error instanceof SeveralRegistriesError) return badArguments(error.message);
  const failure = toolFailure(error);
  if (!(failure instanceof CommandFailure) || failure instanceof NothingFound) return failure;
  const { message, hint, exitCode } = failure;
  if (exitCode === ExitCode.BadArguments || exitCode === ExitCode.Incomplete) return failure;
  return new CommandFailure(EXIT_TROUBLE, message, { cause: error, ...(hint && { hint }) });
}

/** @throws CommandFailure */
function outcomeKindOf(name: string): OutcomeKind {
  const kind = OUTCOME_KINDS.find((each) => each === name.replace(/[_ ]/, '-'));
  if (kind !== undefined) return kind;
  throw badArguments(`unknown --outcome ${name}; valid values: ${OUTCOME_KINDS.join(', ')}`);
}

/**
 * For `--only-matching`: wraps the function that formats an entry, so that it leaves out the
 * operations of a transaction that do not match.
 * @throws CommandFailure if the search names no key, value or object that an operation could match
 */
function onlyMatching(text: EntryText, search: EntrySearch): EntryText {
  const isWanted = writeFilter(search);
  if (isWanted === undefined) {
    throw badArguments('--only-matching needs --key, --prefix, --value or Kubernetes objects');
  }
  return (entry, content) => {
    if (content.kind !== 'request') return text(entry, content);
    return text(entry, { ...content, request: withWrites(content.request, isWanted) });
  };
}

/**
 * Returns the function that formats an entry for `-w`.
 * @param isByRevision whether entries are selected by the revisions that they made
 */
function entryTextOf(
  format: OutputFormat,
  decoding: DecodeOptions,
  isByRevision: boolean,
): EntryText {
  if (format === 'k8s') return kubernetesEntryText(decoding);
  if (format === 'yaml') return yamlEntryText(decoding);
  if (format === 'json') return (entry, content) => entryJson(entry, content).toString();
  return (entry, content) => {
    const { row, objects } = rowWithObjects(entry, content, decoding);
    const revision = isByRevision ? entry.outcome?.revision : undefined;
    const marks = revision === undefined ? marksText(entry) : `\trevision ${revision}`;
    return `${row.trimStart()}${marks}${objects}`;
  };
}
