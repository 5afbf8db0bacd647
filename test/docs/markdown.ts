import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** The root directory of the repository, with a trailing slash. */
export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Reads a file of the repository. */
export function readDocument(path: string): string {
  return readFileSync(`${ROOT}/${path}`, 'utf8');
}

/** One row of a table. */
export interface TableRow {
  /** The nearest heading above the table. */
  readonly section: string;
  /** Maps each column heading to the text of the cell. */
  readonly cells: Readonly<Record<string, string>>;
}

/** Returns the rows of all tables in a Markdown text. */
export function tableRows(text: string): TableRow[] {
  const rows: TableRow[] = [];
  let section = '';
  let columns: string[] | undefined;
  for (const line of text.split('\n')) {
    const heading = /^##+ (.*)$/.exec(line)?.[1];
    if (heading !== undefined) section = heading;
    if (!line.startsWith('|')) {
      columns = undefined;
      continue;
    }
    const cells = line.split('|').slice(1, -1);
    const texts = cells.map((cell) => cell.trim());
    if (columns === undefined) columns = texts;
    else if (!/^-+$/.test(texts[0] ?? '')) rows.push({ section, cells: byColumn(columns, texts) });
  }
  return rows;
}

function byColumn(columns: readonly string[], texts: readonly string[]): Record<string, string> {
  return Object.fromEntries(columns.map((column, index) => [column, texts[index] ?? '']));
}

/** Returns the texts between backquotes. */
export function codeSpans(text: string): string[] {
  return [...text.matchAll(/`([^`\n]+)`/g)].map(([, code = '']) => code);
}

/** Returns the Markdown files at the top and below `docs`, by their paths in the repository. */
export function manualPages(): string[] {
  const below = readdirSync(`${ROOT}/docs`, { recursive: true, encoding: 'utf8' });
  const pages = below.filter((path) => path.endsWith('.md')).map((path) => `docs/${path}`);
  return ['README.md', 'CHANGELOG.md', ...pages.sort()];
}
