export interface ColumnOptions {
  /** Number of leading columns that are aligned to the right. Default: 0. */
  readonly rightAligned?: number;
  /** The text between two columns. Default: two spaces. */
  readonly gap?: string;
}

/** Aligns the cells of a table without borders. A line never ends with padding. */
export function columns(
  rows: readonly (readonly string[])[],
  { rightAligned = 0, gap = '  ' }: ColumnOptions = {},
): string {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [at, cell] of row.entries()) widths[at] = Math.max(widths[at] ?? 0, cell.length);
  }
  const lineOf = (row: readonly string[]): string => {
    const last = row.findLastIndex((cell) => cell !== '');
    const padded = row.slice(0, last + 1).map((cell, at) => {
      if (at < rightAligned) return cell.padStart(widths[at] ?? 0);
      return at === last ? cell : cell.padEnd(widths[at] ?? 0);
    });
    return `${padded.join(gap)}\n`;
  };
  return rows.map(lineOf).join('');
}
