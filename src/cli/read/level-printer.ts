import { keyBytes } from '../../base/bytes.js';
import { counted, nounFor } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';
import { plainObject } from '../../base/plain-value.js';
import { shownKey } from '../../base/shown-key.js';
import type { LevelSummary } from '../../tools/read/level-question.js';
import type { LevelEntry } from '../../tools/read/list-level.js';
import { columns } from '../output/columns.js';
import { leaseId } from '../output/go-text.js';
import { keyFields, type RecordFormat, recordText } from '../output/key-records.js';
import { writeOutput } from '../output/output.js';
import type { AnswerPrinter } from '../sources/open-keys.js';
import type { Terminal } from '../terminal/terminal.js';

const HEADING = ['KEYS', 'SIZE', 'NAME'];

/**
 * Prints the answer of `ls`: one level of keys, which means the keys and directories directly below
 * a prefix.
 * @param format the format of JSON records; undefined for a table
 * @param emptyText returns the message for stderr that is printed if the list is empty
 */
export function levelPrinter(
  terminal: Terminal,
  format: RecordFormat | undefined,
  emptyText: (revision: number) => string,
): AnswerPrinter<readonly LevelEntry[], LevelSummary> {
  let isFirst = true;
  return {
    part(entries) {
      const heading = isFirst && entries.length > 0 ? [HEADING] : [];
      isFirst = false;
      const text = format
        ? entries.map((entry) => recordOf(entry, format)).join('')
        : columns([...heading, ...entries.map(cellsOf)], { rightAligned: 2 });
      return writeOutput(terminal, [text]);
    },
    async end({ summary }) {
      const { entries, revision, more } = summary;
      if (format) await writeOutput(terminal, [recordText({ summary: { ...summary } }, format)]);
      else if (entries === 0) terminal.error(emptyText(revision));
      if (more)
        terminal.error(
          `${nounFor(entries, 'this is', 'these are')} the first ${counted(entries, 'entry', 'entries')}; --limit 0 shows all\n`,
        );
    },
  };
}

function cellsOf({ name, keys, bytes, isEstimate }: LevelEntry): string[] {
  const size = `${isEstimate ? '~' : ''}${humanizeBytes(bytes)}`;
  return [String(keys), size, shownKey(keyBytes(name))];
}

function recordOf(entry: LevelEntry, format: RecordFormat): string {
  const { name, isDirectory, keys, bytes, isEstimate, modRevision, lease } = entry;
  const record = plainObject([
    ...keyFields(keyBytes(name), format),
    ['directory', isDirectory],
    ['keys', keys],
    ['size_bytes', bytes],
    ['estimated', isEstimate],
    ...(modRevision === undefined ? [] : [['mod_revision', modRevision] as const]),
    ...(lease ? [['lease', format === 'json' ? lease : leaseId(lease)] as const] : []),
  ]);
  return recordText(record, format);
}
