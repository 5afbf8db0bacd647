/** The line that our etcdctl prints for an endpoint without a server. */
export const DIAGNOSIS =
  /^\S+: connection refused \(is the server running and listening there\?\)\n/gm;

/** Converts an ASCII table to the box characters of 3.7. */
export function withBoxes(table: string): string {
  const rules: readonly [string, string, string][] = [
    ['┌', '┬', '┐'],
    ['├', '┼', '┤'],
    ['└', '┴', '┘'],
  ];
  let rule = 0;
  return table
    .split('\n')
    .map((line) => {
      if (!line.startsWith('+')) return line.replaceAll('|', '│');
      const [left, middle, right] = rules[rule++] ?? ['', '', ''];
      return line
        .slice(1, -1)
        .replaceAll('-', '─')
        .replaceAll('+', middle)
        .replace(/^/, left)
        .concat(right);
    })
    .join('\n');
}

/**
 * Returns the cells of a table in either style, row by row. The text is UTF-8 decoded as Latin-1.
 */
export function tableCells(table: string): string[] {
  return Buffer.from(table, 'latin1')
    .toString()
    .split('\n')
    .filter((line) => /^[|│]/.test(line))
    .flatMap((line) => line.split(/[|│]/).slice(1, -1))
    .map((cell) => cell.trim());
}

/**
 * Converts a line of `endpoint status` to the column layout of 3.6, and fills the new columns with
 * the values shown for a 3.4 server.
 */
export function statusTableRow(line: string): string {
  const [endpoint, id, version, size, ...raft] = line.replace(/\n$/, '').split(', ');
  const disk = [size, size, '<percentage>', '<size>'];
  return `${[endpoint, id, version, '', ...disk, ...raft, '', 'false'].join(', ')}\n`;
}
