import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { keysAfterSource } from '../../cli/frame/args/grammar.js';
import {
  momentOf,
  periodOf,
  requireAtMostOne,
  sinceFlag,
  timeFlag,
} from '../../cli/frame/args/time-flags.js';
import { DatabaseCommand } from '../../cli/frame/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { SELECTION_FLAGS, selectionOf } from '../../cli/kubernetes/selection-flags.js';
import { EntryDump, type EntryText } from '../../cli/logs/entry-dump.js';
import { entryJson, marksText } from '../../cli/logs/entry-rows.js';
import { LOG_FLAGS } from '../../cli/logs/log-flags.js';
import { type LogDisplay, logPaths, withLog } from '../../cli/logs/log-reading.js';
import {
  chosenRevisions,
  madeRevision,
  REVISION_FLAGS,
  type RevisionRange,
  requireInLog,
} from '../../cli/logs/revision-range.js';
import { entryKindsOf, SEARCH_FLAGS, searchOf } from '../../cli/logs/search-flags.js';
import type { OutputFormat } from '../../cli/output/output-format.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { SeveralRegistriesError } from '../../tools/decoding/object-selector.js';
import { nothingSelected } from '../../tools/decoding/selection-matches.js';
import { decodeEntryContent } from '../../tools/logs/decode-entry.js';
import { type EntrySearch, searchFilter, writeFilter } from '../../tools/logs/entry-search.js';
import type { LogEntry } from '../../tools/logs/log-reader.js';
import { withWrites } from '../../tools/logs/written-keys.js';
import { LeaseTrail } from '../../tools/replay/outcomes/lease-trail.js';
import type { LogOutcomes } from '../../tools/replay/outcomes/log-outcomes.js';
import { MatchSpan, mayMatch } from '../../tools/replay/outcomes/may-match.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { OUTCOME_KINDS, type OutcomeKind } from '../../tools/replay/outcomes/outcome.js';

const FLAGS = {
  ...SEARCH_FLAGS,
  key: { ...SEARCH_FLAGS.key, hidden: true },
  from: valueFlag('string', '', 'the data directory, WAL directory or file to read'),
  ...SELECTION_FLAGS,
  kind: valueFlag(
    'strings',
    '',
    `${SEARCH_FLAGS.kind.description}; or Kubernetes objects of some kinds, spelled as for kubectl`,
  ),
  outcome: valueFlag('strings', '', `entries with some outcomes: ${OUTCOME_KINDS.join(', ')}`),
  'only-matching': boolFlag('of a transaction, print only the operations that match'),
  ...DECODE_FLAGS,
  ...REVISION_FLAGS,
  since: sinceFlag('entries whose requests were sent after this time'),
  until: timeFlag('entries whose requests were sent before this time'),
  time: timeFlag('search the log as it was at this time, like --until'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to read'),
  'end-index': valueFlag('uint', String(2n ** 64n - 1n), 'index before which to stop'),
  ...LOG_FLAGS,
};

/** Exit code if nothing was found, as for grep. */
const EXIT_NOTHING = 1;
/** Exit code after an error, as for grep. */
const EXIT_TROUBLE = 2;

/** What to find. */
interface Wanted {
  /** Indexes; both ends are included. */
  readonly range: { readonly from: number; readonly to: number };
  readonly search: EntrySearch;
  readonly span: MatchSpan;
  readonly revisions: RevisionRange | undefined;
  /** Empty for all outcomes. */
  readonly kinds: readonly OutcomeKind[];
  readonly entryText: EntryText;
}

/** `wal grep`, which only etcdkit has: finds entries of a write-ahead log. */
export default class WalGrep extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Finds the entries of a write-ahead log that changed a key';
  static override description =
    'Prints the entries of a write-ahead log that write some keys or values, are of some kind, were sent by a user (if authentication was enabled), made some revisions, or were sent in some period (in a log of etcdkit, or under Kubernetes). The end of a lease counts as a write of its keys. Each has its outcome, for which the database beside the log is read too. Entries that a later leader overwrote are printed only with --outcome not-committed. Several files are given as arguments, in place of --from. Also reads the log of a running member, and goes on behind damage. Kubernetes objects are shown as YAML below their entries, and --namespace, --kind and --name select them. Exits with 1 if nothing is found, and with 7 if a part of the log cannot be read.';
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
    const { flags, given } = input;
    const keys = keysAfterSource(input, flags.from);
    const paths = logPaths(keys.rest, 'wal grep');
    const format = this.requireFormat();
    // A word that names kinds of entries, such as `lease`, does not name Kubernetes objects.
    const isOfEntries = (word: string) => entryKindsOf(word).length > 0;
    const search = searchOf({ ...flags, kind: flags.kind.filter(isOfEntries).join() }, keys);
    const kind = flags.kind.filter((word) => !isOfEntries(word));
    const selection = selectionOf({ ...flags, kind });
    const revisions = chosenRevisions(flags);
    requireAtMostOne(given, ['until', 'time']);
    const { since, until = momentOf(flags.time, '--time') } = periodOf(flags);
    const period = { since, until };
    const kinds = flags.outcome.map(outcomeKindOf);
    const write = (content: string | Uint8Array) => this.write(content);
    try {
      const decoding = await decodeOptions(flags);
      const span = new MatchSpan(search);
      const reading = { ...flags, onRecord: span.onRecord };
      await withLog(this.terminal, write, paths, reading, async (log, display) => {
        const selecting = selection && (await import('../../cli/logs/log-selector.js'));
        const objects = selection && (await selecting?.selectorOfLog(log, selection, decoding));
        const text = await entryTextOf(format, decoding, revisions !== undefined);
        const whole = { ...search, objects };
        const entryText = flags['only-matching'] ? onlyMatching(text, whole) : text;
        const indexes = { from: Number(flags['start-index']), to: Number(flags['end-index']) - 1 };
        const timing =
          (period.since ?? period.until) && (await import('../../cli/logs/log-period.js'));
        const range =
          (await timing?.entriesOfPeriod(log, display, { ...period, ...indexes, decoding })) ??
          indexes;
        const wanted = { search: whole, span, revisions, kinds, entryText, range };
        const count = await this.#print(log, display, wanted);
        requireDecrypted(decoding);
        if (count > 0) return;
        const where = 'in the entries that were searched';
        throw new NothingFound(EXIT_NOTHING, objects && nothingSelected(objects, where).message);
      });
    } catch (error) {
      if (error instanceof SeveralRegistriesError) throw badArguments(error.message);
      const failure = toolFailure(error);
      if (!(failure instanceof CommandFailure) || failure instanceof NothingFound) throw failure;
      const { message, hint, exitCode } = failure;
      if (exitCode === ExitCode.BadArguments || exitCode === ExitCode.Incomplete) throw failure;
      throw new CommandFailure(EXIT_TROUBLE, message, { cause: error, ...(hint && { hint }) });
    }
  }

  /**
   * Returns the number of entries that were printed.
   * @throws CommandFailure if entries may be missing
   */
  async #print(
    log: MemberLog,
    display: LogDisplay,
    { search, span, revisions, kinds, entryText, range }: Wanted,
  ): Promise<number> {
    const trail = new LeaseTrail(search);
    const isMatch = searchFilter(search);
    const isWantedEnd = searchFilter({ kinds: search.kinds, user: search.user });
    /** Whether the current entry ends the lease of a wanted key. */
    let endsLease = false;
    const passes: typeof isMatch = (content) => (endsLease ? isWantedEnd : isMatch)(content);
    const dump = new EntryDump({
      terminal: this.terminal,
      write: display.write,
      asJson: this.format === 'json',
      entryText,
      passes,
      endIndex: Number.POSITIVE_INFINITY,
      decoder: '',
    });
    let outcomes = revisions && (await display.outcomesOf(log));
    if (revisions && outcomes) requireInLog(revisions, outcomes);
    let undecided = 0;
    const take = (entry: LogEntry, known: LogOutcomes): Promise<void> | undefined => {
      const outcome = known.of(entry);
      endsLease = trail.isAffectedBy(entry) && trail.take(entry, outcome);
      if (entry.index < range.from) return undefined;
      if (kinds.length > 0 && !kinds.includes(outcome.kind)) return undefined;
      const isMade = revisions === undefined || madeRevision(entry, revisions, known);
      if (isMade === undefined && passes(decodeEntryContent(entry))) undecided += 1;
      return isMade === true ? dump.take({ ...entry, outcome }) : undefined;
    };
    const withReplaced = kinds.includes('not-committed');
    try {
      await log.reader.entries(
        (entry) => {
          if (!mayMatch(search, entry)) return undefined;
          if (outcomes !== undefined) return take(entry, outcomes);
          // Outcomes take further passes over the log, which a search without a match is spared.
          const isFound = entry.index >= range.from && isMatch(decodeEntryContent(entry));
          if (!isFound && !trail.isAffectedBy(entry)) return undefined;
          return display.outcomesOf(log).then((found) => {
            outcomes = found;
            return take(entry, found);
          });
        },
        // A key may have got its lease before the range.
        {
          from: Math.max(trail.isActive ? 0 : range.from, span.from),
          to: Math.min(range.to, span.to),
          withReplaced,
        },
      );
    } finally {
      await dump.close();
    }
    const { faults, notes } = log.limits(range);
    const unsure = `${undecided} more entries may have made these revisions; leave out --rev to see them`;
    const { firstIndex } = log.reader.outline;
    const isPurged = dump.count === 0 && firstIndex > Math.max(1, range.from);
    display.requireComplete({
      faults: undecided > 0 ? [...faults, unsure] : faults,
      notes: isPurged ? [`the log begins with entry ${firstIndex}`, ...notes] : notes,
    });
    return dump.count;
  }
}

class NothingFound extends CommandFailure {}

/** @throws CommandFailure */
function outcomeKindOf(name: string): OutcomeKind {
  const kind = OUTCOME_KINDS.find((each) => each === name.replace(/[_ ]/, '-'));
  if (kind !== undefined) return kind;
  throw badArguments(`unknown --outcome ${name}; known are ${OUTCOME_KINDS.join(', ')}`);
}

/** @throws CommandFailure if the search does not ask for writes */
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

/** @param isByRevision whether entries are selected by the revisions that they made */
async function entryTextOf(
  format: OutputFormat,
  decoding: DecodeOptions,
  isByRevision: boolean,
): Promise<EntryText> {
  const documents = await import('../../cli/logs/entry-documents.js');
  if (format === 'k8s') return documents.kubernetesEntryText(decoding);
  if (format === 'yaml') return documents.yamlEntryText(decoding);
  if (format === 'json') return (entry, content) => entryJson(entry, content).toString();
  return (entry, content) => {
    const { row, objects } = documents.rowWithObjects(entry, content, decoding);
    const revision = isByRevision ? entry.outcome?.revision : undefined;
    const marks = revision === undefined ? marksText(entry) : `\trevision ${revision}`;
    return `${row.trimStart()}${marks}${objects}`;
  };
}
