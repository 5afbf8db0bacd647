import { etcdkitLine } from '../../base/command-variables.js';
import { recordedRelease } from '../../tools/decoding/content-match.js';
import { routineOfKey } from '../../tools/decoding/routine-changes.js';
import type { MarkedChange } from '../../tools/read/change-facts.js';
import { type ChangeSummary, describeChange } from '../../tools/read/describe-change.js';
import type { HistoryBatch } from '../../tools/read/history-question.js';
import { boundsText } from '../../tools/sources/time/choose-revision.js';
import { isExact } from '../../tools/sources/time/chronology.js';
import { changeRecord, changeText } from '../output/change-text.js';
import type { RecordFormat } from '../output/key-records.js';
import type { ShownOptions } from '../output/shown-value.js';
import type { LineStyle } from './action-lines.js';
import { ChangeLines, summaryMembers } from './change-lines.js';
import { ChangeTable } from './change-table.js';

/** The most Helm releases for which the command that takes back their uninstall is printed. */
const MAX_RELEASES = 10;

interface TimedViewOptions {
  readonly decoding: ShownOptions;
  readonly format: RecordFormat | undefined;
  /**
   * `lines`: one line for each change, with its changed fields. `values`: each change with its
   * value. `sizes`: one line for each change, without anything of its value.
   */
  readonly layout: 'lines' | 'values' | 'sizes';
  /** Set if the text goes to a terminal. The changes of one key are then a table. */
  readonly style: LineStyle | undefined;
  readonly showsKey: boolean;
  /** Whether the value of a created or deleted key is left out of its line. */
  readonly hidesValues: boolean;
  /** Whether routine changes are only counted. */
  readonly folds: boolean;
  /** The flags with which `revert` reaches the cluster; undefined if that is not known. */
  readonly connection: readonly string[] | undefined;
}

/**
 * Returns the text of a change that is shown. The text is made only when it is printed, because it
 * begins with the day if the entry printed before it was of another day.
 */
type Entry = () => string;

/**
 * Prints the changes of `history` one by one, with their times. Routine changes, such as
 * heartbeats, are folded: they are only counted. The lines at the end give those counts, name the
 * evidence from which times were estimated, and print the commands that take changes back.
 */
export class TimedView {
  readonly #options: TimedViewOptions;
  readonly #lines = new ChangeLines();
  readonly #table: ChangeTable | undefined;
  readonly #folded = new Map<string, number>();
  readonly #estimatedBy = new Set<string>();
  readonly #uninstalls = new Set<string>();
  #hasShown = false;
  #hasShownNet = false;

  constructor(options: TimedViewOptions) {
    const { style, decoding, layout, showsKey } = options;
    this.#options = options;
    if (style && !showsKey && layout !== 'sizes')
      this.#table = new ChangeTable({ style, decoding, showsDiffs: layout === 'values' });
  }

  /** Returns the entries of those changes that are not folded. */
  entries({ changes, chronology }: HistoryBatch): Entry[] {
    const { decoding, format, hidesValues } = this.#options;
    return changes.flatMap((change): Entry[] => {
      // Most changes are heartbeats. Their keys alone identify them, so their values need not be
      // decoded.
      if (this.#fold(routineOfKey(change.keyValue.key))) return [];
      const summary = describeChange(change, { chronology, decoding });
      const { routine, time } = summary;
      if (format !== undefined)
        return [() => changeRecord(change, format, decoding, summaryMembers(summary))];
      if (this.#fold(routine)) return [];
      this.#hasShown = true;
      this.#hasShownNet ||= change.gap !== undefined;
      for (const name of isExact(time) || time.isDoubtful ? [] : (chronology?.evidence ?? []))
        this.#estimatedBy.add(name);
      this.#noteUninstall(summary);
      const facts = hidesValues ? { ...summary.facts, value: undefined } : summary.facts;
      // That every change was before now is not worth a column.
      const isUntimed = this.#table && time.notBefore === undefined && !chronology?.evidence.length;
      const shown = {
        ...summary,
        facts,
        time: isUntimed ? { ...time, notAfter: undefined } : time,
      };
      return [this.#table?.add(change, shown) ?? (() => this.#textOf(change, shown))];
    });
  }

  #textOf(change: MarkedChange, summary: ChangeSummary): string {
    const { decoding, layout, showsKey, style } = this.#options;
    if (layout === 'lines') return this.#lines.line(summary, style);
    const { time } = summary;
    const when =
      style && (time.notBefore ?? time.notAfter) === undefined ? undefined : boundsText(time);
    return `${changeText(change, { ...decoding, showsKey, showsValues: layout === 'values', when })}\n`;
  }

  /** Returns the lines after the last change. */
  endText(timelineFlags: readonly string[]): string {
    const { format, layout, connection } = this.#options;
    if (format !== undefined) return '';
    const counts = [...this.#folded].sort(([, a], [, b]) => b - a);
    const folded = counts.map(([name, count]) => `${name} (${count})`).join(', ');
    const witnesses = [...this.#estimatedBy].join(' and ');
    const command = (...words: string[]) =>
      etcdkitLine(['revert', ...words, ...(connection ?? []), ...timelineFlags]);
    const advice = [
      `to take a change back: ${command('--rev', 'REVISION')}`,
      this.#hasShownNet
        ? `to take a net change back: ${command('KEY', '--exact', '--rev', 'FIRST..LAST')}`
        : '',
      ...[...this.#uninstalls].map(
        (flags) => `to take the uninstall back: ${command(...flags.split('/'))}`,
      ),
    ];
    const lines = [
      folded && `folded, and shown by --all: ${folded}`,
      witnesses && `times with two bounds, or with one, are estimates from ${witnesses}`,
      ...(connection && layout === 'lines' && this.#hasShown ? advice : []),
    ];
    return lines.map((line) => line && `${line}\n`).join('');
  }

  /** Counts a change if it is folded, and returns whether it is. */
  #fold(routine: string | undefined): boolean {
    const { folds, format } = this.#options;
    if (!folds || format !== undefined || routine === undefined) return false;
    this.#folded.set(routine, (this.#folded.get(routine) ?? 0) + 1);
    return true;
  }

  /**
   * Remembers a `helm uninstall`, so that the command that takes it back can be printed at the end.
   * Helm begins an uninstall by setting the status in its record of the release to `uninstalling`.
   * The two flags for `revert` are stored as one string, joined by a slash.
   */
  #noteUninstall({ key, fields }: ChangeSummary): void {
    const release = fields.some(({ after }) => after === 'uninstalling') && recordedRelease(key);
    if (!release || this.#uninstalls.size >= MAX_RELEASES) return;
    this.#uninstalls.add(`--release=${release.name}/--namespace=${release.namespace}`);
  }
}
