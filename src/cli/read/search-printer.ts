import { quoteGo } from '../../base/go-format.js';
import { plainObject } from '../../base/plain-value.js';
import { plainText, shownKey } from '../../base/shown-key.js';
import type { SearchMatch } from '../../tools/read/search-keys.js';
import type { SearchSummary } from '../../tools/read/search-question.js';
import { keyFields, type RecordFormat, recordText } from '../output/key-records.js';
import { mapped, writeOutput } from '../output/output.js';
import type { AnswerPrinter } from '../sources/open-keys.js';
import type { Terminal } from '../terminal/terminal.js';

interface Layout {
  /** Whether only the keys are printed. */
  readonly list: boolean;
  /** Whether earlier versions were searched too. Each key is then printed as `KEY@REVISION`. */
  readonly history: boolean;
}

/** Prints the answer of `grep`. */
export class SearchPrinter implements AnswerPrinter<readonly SearchMatch[], SearchSummary> {
  readonly #terminal: Terminal;
  readonly #textOf: (match: SearchMatch) => string;

  /** @param format the format of JSON records; undefined if text for a person is printed */
  constructor(terminal: Terminal, format: RecordFormat | undefined, layout: Layout) {
    this.#terminal = terminal;
    this.#textOf = (match) => (format ? recordOf(match, format) : linesOf(match, layout));
  }

  part(matches: readonly SearchMatch[]): Promise<void> {
    return writeOutput(this.#terminal, mapped(matches, this.#textOf));
  }
}

function linesOf({ keyValue, lines, moreLines }: SearchMatch, layout: Layout): string {
  const name = shownKey(keyValue.key) + (layout.history ? `@${keyValue.modRevision}` : '');
  if (layout.list || lines.length === 0) return `${name}\n`;
  const texts = lines.map(({ text }) => plainText(Buffer.from(text)) ?? quoteGo(text));
  if (moreLines > 0) texts.push(`(matching lines that are not shown: ${moreLines})`);
  return texts.map((text) => `${name}: ${text}\n`).join('');
}

function recordOf(match: SearchMatch, format: RecordFormat): string {
  const { keyValue, inKey, lines, moreLines } = match;
  const record = plainObject([
    ...keyFields(keyValue.key, format),
    ['mod_revision', keyValue.modRevision],
    ['in_key', inKey],
    ['lines', lines.map(({ number, text }) => ({ number, text }))],
    ['more_lines', moreLines],
  ]);
  return recordText(record, format);
}
