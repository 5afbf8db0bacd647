import { humanizeBytes } from '../../base/go-format.js';
import type { DiskUsage, PrefixUsage } from '../../tools/files/keys/disk-usage.js';
import { columns } from '../output/columns.js';
import { JsonObject } from '../output/go-json.js';
import type { OutputFormat } from '../output/output-format.js';
import { shownKey } from '../output/shown-value.js';
import { table } from '../output/table-printer.js';

/*
 * Formats the result of `data du`. Rows are grouped by prefix, key, Kubernetes kind or namespace.
 * Only the `limit` largest groups are shown, but the total covers all of them.
 */

type Grouping = 'prefix' | 'key' | 'kind' | 'namespace';
type Amounts = Omit<PrefixUsage, 'prefix'>;

const AMOUNT_COLUMNS = ['KEYS', 'LIVE', 'SUPERSEDED', 'DELETED'];

/** Returns a table with a row for each group and one for the total; `-w table` adds borders. */
export function diskUsageTable(
  usage: DiskUsage,
  by: Grouping,
  limit: number,
  format: OutputFormat,
): string | Buffer {
  const heading = [...AMOUNT_COLUMNS, by.toUpperCase()];
  const rows = usage.prefixes.slice(0, limit).map((group) => cells(group, groupName(group, by)));
  rows.push(cells(usage.total, 'total'));
  if (format !== 'table')
    return columns([heading, ...rows], { rightAligned: AMOUNT_COLUMNS.length });
  return table(heading, rows);
}

function groupName({ prefix }: PrefixUsage, by: Grouping): string {
  if (by !== 'prefix' && prefix === '') return '(other keys)';
  return shownKey(Buffer.from(prefix, 'latin1'));
}

function cells({ live, superseded, deleted }: Amounts, name: string): string[] {
  const sizes = [live, superseded, deleted].map(({ bytes }) => humanizeBytes(bytes));
  return [String(live.rows), ...sizes, name];
}

/** Returns the lines below the table, which say how much space can be freed. */
export function diskUsageSummary(usage: DiskUsage): string {
  const { fileBytes, usedBytes, compactedBytes, revision, compactRevision } = usage;
  const compacted = compactRevision < 0 ? 'never compacted' : `compacted to ${compactRevision}`;
  return [
    `revision ${revision}, ${compacted}`,
    `file: ${humanizeBytes(fileBytes)}, in use: ${humanizeBytes(usedBytes)}`,
    `defrag would free about ${humanizeBytes(Math.max(0, fileBytes - usedBytes))}, compaction to ${revision} and defrag about ${humanizeBytes(Math.max(0, fileBytes - compactedBytes))}`,
    uncountedLine(usage.uncountedBytes),
  ].join('\n');
}

/** Returns the caveat of `--by key` for figures that are not exact, or else an empty string. */
export function uncountedLine(uncountedBytes = 0): string {
  if (uncountedBytes === 0) return '';
  return `too many keys to track them all: each may have up to ${humanizeBytes(uncountedBytes)} more than is shown; the total is exact\n`;
}

/** Yields a line of JSON for each group, and a last one with the total and the file's sizes. */
export function* diskUsageJsonLines(
  usage: DiskUsage,
  by: Grouping,
  limit: number,
): Generator<string> {
  for (const group of usage.prefixes.slice(0, limit)) {
    const name = Buffer.from(group.prefix, 'latin1').toString();
    yield `${withAmounts(new JsonObject().requiredString(by, name), group).toString()}\n`;
  }
  const total = new JsonObject()
    .requiredNumber('depth', usage.depth)
    .requiredNumber('revision', usage.revision)
    .requiredNumber('compactRevision', usage.compactRevision)
    .requiredNumber('fileBytes', usage.fileBytes)
    .requiredNumber('usedBytes', usage.usedBytes)
    .requiredNumber('compactedBytes', usage.compactedBytes);
  if (by === 'key') total.requiredNumber('uncounted_bytes', usage.uncountedBytes ?? 0);
  yield `${new JsonObject().raw('total', withAmounts(total, usage.total).toString()).toString()}\n`;
}

function withAmounts(json: JsonObject, usage: Amounts): JsonObject {
  return json
    .requiredNumber('keys', usage.live.rows)
    .requiredNumber('liveBytes', usage.live.bytes)
    .requiredNumber('supersededRows', usage.superseded.rows)
    .requiredNumber('supersededBytes', usage.superseded.bytes)
    .requiredNumber('deletedRows', usage.deleted.rows)
    .requiredNumber('deletedBytes', usage.deleted.bytes);
}
