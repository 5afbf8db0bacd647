import { type PlainObject, plainObject } from '../../base/plain-value.js';
import { type Colours, coloursFor } from '../../base/platform/colours.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { MarkedKeyValue } from '../../tools/decoding/secret-value.js';
import type { DiffSummary, MarkedDifference } from '../../tools/read/diff-question.js';
import { contentDiff } from '../output/change-text.js';
import { leaseId } from '../output/go-text.js';
import { keyFields, type RecordFormat, recordFields, recordText } from '../output/key-records.js';
import { mapped, writeOutput } from '../output/output.js';
import { type ShownOptions, shownKey } from '../output/shown-value.js';
import type { AnswerPrinter } from '../sources/open-keys.js';
import type { Terminal } from '../terminal/terminal.js';

interface DiffPrinterOptions {
  readonly terminal: Terminal;
  /** The format of JSON records; undefined if text for a person is printed. */
  readonly format: RecordFormat | undefined;
  readonly decoding: ShownOptions;
  /** Whether each key gets one line, without its values. */
  readonly isSummary: boolean;
}

/**
 * Prints the answer of `diff`: a unified diff of the values of each key that differs, or one line
 * for each key (`--summary`), or JSON records.
 */
export function diffPrinter(
  options: DiffPrinterOptions,
): AnswerPrinter<readonly MarkedDifference[], DiffSummary> {
  const { terminal, format, decoding, isSummary } = options;
  const colours = coloursFor(terminal.outIsTerminal, terminal.environment);
  const lineOf = (difference: MarkedDifference): string =>
    format === undefined
      ? textOf(difference, isSummary, decoding, colours)
      : differenceRecord(difference, format, decoding);
  return {
    part: (batch) => writeOutput(terminal, mapped(batch, lineOf)),
    async end({ summary }) {
      const { added, removed, changed } = summary;
      if (format !== undefined) await writeOutput(terminal, [recordText({ summary }, format)]);
      else if (isSummary)
        await writeOutput(terminal, [`${added} added, ${removed} removed, ${changed} changed\n`]);
    },
  };
}

const SIGNS = { added: '+', removed: '-', changed: '~' } as const;

/** Colours a line by its first character. Keys and values in it are escaped already. */
function coloured(line: string, { green, red, yellow, cyan }: Colours): string {
  const styles: Record<string, Colours> = { '+': green, '-': red, '~': yellow, '@': cyan };
  return styles[line.charAt(0)]?.(line) ?? line;
}

function textOf(
  difference: MarkedDifference,
  isSummary: boolean,
  decoding: ShownOptions,
  colours: Colours,
): string {
  const { kind, before, after } = difference;
  const key = shownKey(difference.key);
  const facts = [before, after].flatMap((keyValue) => (keyValue ? [factsOf(keyValue)] : []));
  if (isSummary) return `${coloured(`${SIGNS[kind]} ${key} (${facts.join(' -> ')})`, colours)}\n`;
  const nameOf = (keyValue: MarkedKeyValue | undefined) =>
    keyValue === undefined ? '/dev/null' : `${key}\t${factsOf(keyValue)}`;
  const lines = contentDiff(before, after, decoding);
  const names = colours.bold(`--- ${nameOf(before)}\n+++ ${nameOf(after)}`);
  return `${[names, ...lines.map((line) => coloured(line, colours))].join('\n')}\n`;
}

function factsOf({ modRevision, version, value, lease }: MarkedKeyValue): string {
  const attached = lease === 0n ? '' : `, lease ${leaseId(lease)}`;
  return `revision ${modRevision}, version ${version}, ${value.length} bytes${attached}`;
}

function differenceRecord(
  difference: MarkedDifference,
  format: RecordFormat,
  decoding: DecodeOptions,
): string {
  const { kind, before, after } = difference;
  const sideOf = (keyValue: MarkedKeyValue): PlainObject => {
    const fields = recordFields(keyValue, format, { ...decoding, earlier: before?.value });
    return plainObject(fields.filter(([name]) => !name.startsWith('key')));
  };
  const record = plainObject([
    ['kind', kind],
    ...keyFields(difference.key, format),
    ...(before ? [['before', sideOf(before)] as const] : []),
    ...(after ? [['after', sideOf(after)] as const] : []),
  ]);
  return recordText(record, format);
}
