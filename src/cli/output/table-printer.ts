import Table from 'cli-table3';
import type { MemberListResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { SnapshotSummary } from '../../tools/files/snapshots/snapshot-status.js';
import {
  type EndpointHashKv,
  type EndpointHealth,
  type EndpointStatus,
  type FileHashKv,
  Printer,
  type SplitOutput,
} from './printer.js';
import {
  FILE_HASH_KV_COLUMNS,
  fileHashKvRow,
  HASH_KV_COLUMNS,
  HEALTH_COLUMNS,
  hashKvRow,
  healthRow,
  MEMBER_COLUMNS,
  memberRow,
  STATUS_COLUMNS,
  snapshotColumns,
  snapshotRow,
  statusRow,
} from './rows.js';
import { shownMember } from './terminal-printer.js';

/**
 * Prints etcdctl's format `-w table`, with the borders of etcd 3.7. Import this file only when a
 * table is to be printed, because it loads the table library.
 */
export class TablePrinter extends Printer {
  override readonly format = 'table';
  readonly #isTerminal: boolean;

  constructor(isTerminal = false) {
    super();
    this.#isTerminal = isTerminal;
  }

  override memberList(response: MemberListResponse): Buffer {
    const members = this.#isTerminal ? response.members.map(shownMember) : response.members;
    return table(MEMBER_COLUMNS, members.map(memberRow));
  }

  override endpointHealth(entries: readonly EndpointHealth[]): SplitOutput {
    return { stdout: table(HEALTH_COLUMNS, entries.map(healthRow)), stderr: Buffer.alloc(0) };
  }

  override endpointStatus(entries: readonly EndpointStatus[]): Buffer {
    const hasStandby = entries.some(({ status }) => status.follow !== undefined);
    const columns = hasStandby ? [...STATUS_COLUMNS, 'FOLLOW'] : STATUS_COLUMNS;
    const rows = entries.map(statusRow).map((row) => columns.map((_, at) => row[at] ?? ''));
    return table(columns, rows);
  }

  override endpointHashKv(entries: readonly EndpointHashKv[]): Buffer {
    return table(HASH_KV_COLUMNS, entries.map(hashKvRow));
  }

  override snapshotStatus(status: SnapshotSummary): Buffer {
    return table(snapshotColumns(status), [snapshotRow(status)]);
  }

  override fileHashKv(hash: FileHashKv): Buffer {
    return table(FILE_HASH_KV_COLUMNS, [fileHashKvRow(hash)]);
  }
}

/** Splits a row whose cells may contain line breaks into rows of single-line cells. */
function linesOf(cells: readonly string[]): string[][] {
  const parts = cells.map((cell) => cell.split('\n'));
  const height = Math.max(...parts.map(({ length }) => length));
  return Array.from({ length: height }, (_, at) => parts.map((part) => part[at] ?? ''));
}

/**
 * Draws a table. All rows are put into the multi-line cells of a single row, for two reasons:
 * cli-table3 draws a line between rows, which etcd does not, and its running time is quadratic in
 * the number of rows.
 */
export function table(
  columns: readonly string[],
  rows: readonly (readonly string[])[],
  alignment: 'left' | 'right' = 'right',
): Buffer {
  const box = new Table({
    colAligns: columns.map(() => alignment),
    style: { head: [], border: [], 'padding-left': 1, 'padding-right': 1 },
  });
  box.push(columns.map((content) => ({ content, hAlign: 'center' as const })));
  const lines = rows.flatMap((row) => linesOf(columns.map((_, column) => row[column] ?? '')));
  if (lines.length > 0) {
    box.push(columns.map((_, column) => lines.map((line) => line[column] ?? '').join('\n')));
  }
  return Buffer.from(`${box.toString()}\n`);
}
