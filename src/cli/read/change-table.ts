import { shownText } from '../../base/shown-key.js';
import { type MarkedKeyValue, textOf } from '../../tools/decoding/secret-value.js';
import type { MarkedChange } from '../../tools/read/change-facts.js';
import type { ChangeSummary } from '../../tools/read/describe-change.js';
import { diffLines, sizeText } from '../output/change-text.js';
import { factWords } from '../output/fact-words.js';
import type { ShownOptions } from '../output/shown-value.js';
import { textWidth } from '../output/text-width.js';
import type { LineStyle } from './action-lines.js';
import { DayClock, detailWords, filledLines } from './change-lines.js';
import { SHOWN_CHARACTERS, SHOWN_FIELDS } from './fields-text.js';

const COLOURS = { created: 'green', changed: 'yellow', deleted: 'red' } as const;
const HEADINGS = ['REVISION', 'TIME', 'USER'];
const GAP = '  ';

interface TableOptions {
  readonly style: LineStyle;
  readonly decoding: ShownOptions;
  /** Whether a change that does not fit into its row is shown in full, as a diff below it. */
  readonly showsDiffs: boolean;
}

/** Formats the history of one key for a terminal. Columns in which nothing is known are left out. */
export class ChangeTable {
  readonly #options: TableOptions;
  readonly #clock = new DayClock();
  #widths = HEADINGS.map(() => 0);
  #heading = '';

  constructor(options: TableOptions) {
    this.#options = options;
  }

  /** Widens the columns for a change, and returns the function that formats it later. */
  add(change: MarkedChange, summary: ChangeSummary): () => string {
    const { revision, time, user } = summary;
    const cells = [
      `${revision}`,
      new DayClock().read(time).when ?? '',
      user ? shownText(user) : '',
    ];
    this.#widths = HEADINGS.map((heading, at) =>
      Math.max(this.#widths[at] ?? 0, textWidth(cells[at] ?? ''), cells[at] ? heading.length : 0),
    );
    return () =>
      this.#newHeading() + this.#clock.read(time).heading + this.#row(cells, change, summary);
  }

  /** The heading is repeated if the columns have changed since it was printed. */
  #newHeading(): string {
    const heading = `${this.#aligned(HEADINGS)}CHANGE`;
    if (heading === this.#heading) return '';
    this.#heading = heading;
    return `${this.#options.style.colours.bold(heading)}\n`;
  }

  #row(cells: readonly string[], change: MarkedChange, summary: ChangeSummary): string {
    const { style, decoding, showsDiffs } = this.#options;
    const { isDelete, keyValue, previous } = change;
    const { action, facts, fields, manager, gap } = summary;
    const isBrief = isShort(keyValue) && isShort(previous) && fields.length <= SHOWN_FIELDS;
    const hasDiff = showsDiffs && !isBrief;
    // The version is unknown for a key that is older than the WAL from which it is read.
    const verb = !isDelete && keyValue.version === 0 && !previous ? 'written' : action;
    const details = hasDiff
      ? [
          !isDelete && sizeText(keyValue, previous),
          ...factWords({ ...facts, value: undefined }, isDelete),
        ]
      : detailWords(summary, style.columns);
    const start = this.#aligned(cells);
    const parts = [
      start + verb,
      ...details,
      manager && `by field manager ${shownText(manager)}`,
      gap && `net of revisions ${gap.from}..${gap.to}`,
    ];
    const text = filledLines(parts, style.columns, textWidth(start + verb + GAP));
    const row = start + style.colours[COLOURS[action]](verb) + text.slice((start + verb).length);
    return `${[row, ...(hasDiff ? diffLines(change, decoding) : [])].join('\n')}\n`;
  }

  #aligned(cells: readonly string[]): string {
    const padded = cells.map((cell, at) => {
      const width = this.#widths[at] ?? 0;
      if (width === 0) return '';
      const padding = ' '.repeat(width - textWidth(cell));
      return (at === 0 ? padding + cell : cell + padding) + GAP;
    });
    return padded.join('');
  }
}

function isShort(keyValue: MarkedKeyValue | undefined): boolean {
  if (keyValue === undefined) return true;
  const { value } = keyValue;
  return value.length <= SHOWN_CHARACTERS && textOf(value)?.includes('\n') === false;
}
