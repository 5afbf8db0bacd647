import { counted } from '../../base/counted.js';
import { type PlainValue, plainObject } from '../../base/plain-value.js';
import { isLatest } from '../../base/recovery-target.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { MarkedChange } from '../../tools/read/change-facts.js';
import type {
  EnoughTest,
  HistoryBatch,
  HistorySummary,
} from '../../tools/read/history-question.js';
import type { ReadResult } from '../../tools/read/read.js';
import { restoreText } from '../../tools/read/restore-text.js';
import { namesCluster } from '../../tools/sources/endpoint-text.js';
import { spanText } from '../../tools/sources/gaps.js';
import type { Restore } from '../../tools/sources/lineage.js';
import { objectFlags, targetFlags, typedFlags } from '../connection/target-flags.js';
import { extendDecoding, hidesBookkeeping } from '../decoding/decode-flags.js';
import { type ChangeTextOptions, changeRecord, changeText } from '../output/change-text.js';
import { type RecordFormat, recordText } from '../output/key-records.js';
import { mapped, writeOutput } from '../output/output.js';
import type { ShownOptions } from '../output/shown-value.js';
import { lineStyle } from '../read/action-lines.js';
import { TimedView } from '../read/timed-view.js';
import type { AnswerPrinter } from '../sources/open-keys.js';
import { sourceWords } from '../sources/source-words.js';
import type { Terminal } from '../terminal/terminal.js';
import { type DeletionReport, deletionReports } from '../write/deletion-report.js';
import type { HistoryArguments, HistoryInput } from './history-arguments.js';

/** A table is printed this many changes at a time, so that its columns suit them all. */
const HELD_CHANGES = 200;

interface HistoryPrinterOptions extends HistoryArguments {
  readonly input: HistoryInput;
  readonly terminal: Terminal;
  /** The format of records, such as JSON lines; undefined if the output is text for people. */
  readonly format: RecordFormat | undefined;
  readonly decoding: DecodeOptions;
  /** Whether the layout has the time of each change. */
  readonly hasTimes: boolean;
  /** Whether the output is text on a terminal, which shows all that is known of each change. */
  readonly isForPerson: boolean;
}

/**
 * Prints the answer of `history` change by change, and a last line that says which revisions were
 * read. `ActionPrinter` uses it for that last line.
 */
export class HistoryPrinter implements AnswerPrinter<HistoryBatch, HistorySummary> {
  readonly #options: HistoryPrinterOptions;
  readonly #isOneKey: boolean;
  readonly #textOptions: ChangeTextOptions;
  /** Formats the changes if they are shown with times. */
  readonly #view: TimedView | undefined;
  /**
   * With `--limit`, the last changes so far, each as a function that returns its text. Only the
   * changes that are still in this list at the end are formatted. Without it, those not yet printed.
   */
  #latest: readonly (() => string)[] = [];

  constructor(options: HistoryPrinterOptions) {
    this.#options = options;
    this.#isOneKey = options.range.rangeEnd.length === 0;
    this.#textOptions = extendDecoding(this.#shownDecoding, {
      showsKey: !this.#isOneKey,
      showsValues: !options.input.flags.summary,
    });
    if (options.hasTimes || options.isForPerson) this.#view = this.#timedView();
  }

  async part(batch: HistoryBatch): Promise<void> {
    const { input, isForPerson } = this.#options;
    const limit = Number(input.flags.limit);
    const changes =
      isForPerson || this.#isOneKey ? batch.changes : batch.changes.map(withNotableOrigin);
    const entries =
      this.#view?.entries({ ...batch, changes }) ??
      changes.map((change) => () => this.#textOf(change));
    this.#latest = [...this.#latest, ...entries];
    if (limit > 0) this.#latest = this.#latest.slice(-limit);
    else if (!isForPerson || !this.#isOneKey || this.#latest.length >= HELD_CHANGES)
      await this.#flush();
  }

  /** Returns a test of whether as many changes are shown as `--limit` asks for. Prints nothing. */
  readonly limitTest = (): EnoughTest => {
    const view = this.#view && this.#timedView();
    let count = 0;
    return (batch) => {
      count += (view?.entries(batch) ?? batch.changes).length;
      return count >= this.#options.input.flags.limit;
    };
  };

  /** Prints the changes that were read before a failure, unless only the last ones are wanted. */
  async interrupt(): Promise<void> {
    if (this.#options.input.flags.limit === 0n) await this.#flush();
  }

  async #flush(): Promise<void> {
    const entries = this.#latest;
    this.#latest = [];
    await writeOutput(
      this.#options.terminal,
      mapped(entries, (text) => text()),
    );
  }

  async end(result: ReadResult<HistorySummary>): Promise<void> {
    const { terminal, input, names, format } = this.#options;
    const { summary } = result;
    await this.#flush();
    const deletions = await deletionReports(
      summary,
      input,
      names,
      this.#isToEnd,
      terminal.environment,
    );
    for (const line of summary.earlierTimelines) terminal.error(`${line}\n`);
    if (format !== undefined) return writeOutput(terminal, [endRecord(summary, deletions, format)]);
    const text = endText(summary, deletions, this.#noChanges(result));
    await writeOutput(terminal, [text + (this.#view?.endText(summary.timelineFlags) ?? '')]);
    for (const hint of this.#hints(summary)) terminal.error(`${hint}\n`);
  }

  get #shownDecoding(): ShownOptions {
    const { decoding, format, input, terminal } = this.#options;
    return extendDecoding(decoding, {
      hidesBookkeeping: !format && hidesBookkeeping(input, terminal.outIsTerminal),
    });
  }

  get #hasStart(): boolean {
    return (this.#options.first ?? this.#options.period.since) !== undefined;
  }

  /** Whether the history was read up to the last revision of the source. */
  get #isToEnd(): boolean {
    const { end, period } = this.#options;
    return isLatest(end) && period.until === undefined;
  }

  #timedView(): TimedView {
    const { input, names, format, terminal, hasTimes, isForPerson } = this.#options;
    const { flags, given } = input;
    const isMany = !this.#isOneKey;
    const hasLines = flags.summary || (given.has('fields') ? flags.fields : isMany);
    const untimed = flags.summary ? 'sizes' : 'values';
    return new TimedView({
      decoding: this.#shownDecoding,
      format,
      layout: hasTimes && hasLines ? 'lines' : untimed,
      style: isForPerson ? lineStyle(terminal, true) : undefined,
      showsKey: isMany,
      hidesValues: flags.summary,
      folds: hasTimes && isMany && !flags.all,
      connection: revertFlags(input, names, terminal),
    });
  }

  #textOf(change: MarkedChange): string {
    const { format } = this.#options;
    if (format !== undefined) return changeRecord(change, format, this.#textOptions);
    return `${changeText(change, this.#textOptions)}\n`;
  }

  /**
   * Returns the words for an empty list: "no changes" if the sources prove that there were none,
   * and otherwise "no change is known".
   */
  #noChanges({ summary, completeness }: ReadResult<HistorySummary>): string {
    if (completeness.has('stale-database', 'missing-in-log') || summary.isCompactionReported)
      return 'no change is known';
    const isCompacted = summary.compacted > 1 && !this.#hasStart;
    const isPartial = isCompacted || completeness.shortfalls.length > 0;
    // For a single key, an empty list is proof even if some revisions are missing. A put in those
    // revisions would have left a value with its revision, and that value would have been listed.
    // This does not hold for a deletion, which leaves no value, nor if a period limits the list.
    const isProved =
      this.#isOneKey &&
      !this.#options.asksForTimes &&
      !summary.gaps.some(({ hasDeletion }) => hasDeletion);
    return isPartial && !isProved ? 'no change is known' : 'no changes';
  }

  *#hints({ count }: HistorySummary): Generator<string> {
    const { first, asksForTimes } = this.#options;
    if (count === 0 && this.#isOneKey && first === undefined && this.#isToEnd) {
      const source = asksForTimes ? ', and --from names a source without a key' : '';
      yield `--prefix shows all keys that begin with this one${source}`;
    }
  }
}

/**
 * Returns the flags that a printed `revert` command needs to reach the cluster and the same
 * history. Undefined if only `--from` names what was read, so that the cluster to change is not
 * known.
 */
export function revertFlags(
  input: HistoryInput,
  names: readonly string[],
  { environment }: Terminal,
): string[] | undefined {
  const hasTarget = typedFlags(input).length > 0 && !names.some(namesCluster);
  const knowsCluster = names.length === 0 || hasTarget;
  if (!knowsCluster) return undefined;
  return [...sourceWords(input, names), ...targetFlags(input, environment), ...objectFlags(input)];
}

/** For a range of keys, scripts get a request only if it names a user or ends a lease. */
function withNotableOrigin(change: MarkedChange): MarkedChange {
  const { origin } = change;
  return origin?.user === '' && origin.endedLease === undefined
    ? { ...change, origin: undefined }
    : change;
}

function endRecord(
  { count, revision, compacted, gaps, restores }: HistorySummary,
  deletions: readonly DeletionReport[],
  format: RecordFormat,
): string {
  const missing = gaps.map(({ from, to, hasDeletion }) =>
    plainObject([['from', from], ['to', to], ...(hasDeletion ? [['deleted', true] as const] : [])]),
  );
  const summary = {
    changes: count,
    revision,
    compacted,
    ...(gaps.length > 0 && { gaps: missing }),
    ...(restores.length > 0 && { restores: restores.map(restoreRecord) }),
    ...(deletions.length > 0 && { deleted_namespaces: deletions.map(({ record }) => record) }),
  };
  return recordText({ summary }, format);
}

function restoreRecord(restore: Restore): PlainValue {
  const { timeline, parent, revision, isExact, bumpedTo, dropped, beforeMillis } = restore;
  return {
    timeline,
    parent_timeline: parent,
    revision,
    exact: isExact,
    before: new Date(beforeMillis).toISOString(),
    ...(bumpedTo !== undefined && { bumped_to: bumpedTo }),
    ...(dropped && { dropped: { from: dropped.from, to: dropped.to } }),
  };
}

function endText(
  summary: HistorySummary,
  deletions: readonly DeletionReport[],
  none: string,
): string {
  const { count, revision, compacted, knownFrom, readFrom, gaps, restores } = summary;
  // What is lost is said by the shortfalls.
  const gapLines = gaps.flatMap((gap) =>
    gap.hasDeletion ? `the key was deleted within ${spanText(gap)}\n` : [],
  );
  const changes = count === 0 ? none : counted(count, 'change');
  const lost =
    compacted === 0 || summary.isCompactionReported
      ? ''
      : `; those before revision ${knownFrom} are compacted`;
  const gone = readFrom ? `; those before revision ${readFrom} were not read` : lost;
  const namespaces = deletions.map(({ text }) => text).join('');
  const restoreLines = restores.map((restore) => `${restoreText(restore)}\n`);
  return `${[...restoreLines, ...gapLines].join('')}${changes} up to revision ${revision}${gone}\n${namespaces}`;
}
