/** The first line of a generated page. */
export const GENERATED =
  '<!-- Written by `npm run docs` from the declarations in src/. Do not edit. -->';

/** Escapes what Markdown would take for markup. Code between backquotes stays as it is. */
export function prose(text: string): string {
  return text.replace(/`[^`]*`|[\\<*_[]/g, (found) => (found.length > 1 ? found : `\\${found}`));
}

/** Returns text as code, or nothing for an empty text. */
export function code(text: string): string {
  return text === '' ? '' : `\`${text}\``;
}

export function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
  return [line(columns), `|${'---|'.repeat(columns.length)}`, ...rows.map(line)].join('\n');
}

/** Joins paragraphs to a page. */
export function page(paragraphs: readonly string[]): string {
  return `${paragraphs.join('\n\n')}\n`;
}
