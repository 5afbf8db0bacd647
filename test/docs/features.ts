import { codeSpans, readDocument, tableRows } from './markdown.js';

export const STATES = ['differs', 'no effect', 'missing'] as const;

/** All rows of docs/compatibility.md. */
export const compatibilityRows = tableRows(readDocument('docs/compatibility.md'));

/**
 * Returns the names in the column `column` of the tables that give states.
 * @param state default: any
 */
export function differences(column: string, state?: (typeof STATES)[number]): string[] {
  return compatibilityRows
    .filter(({ cells }) => 'note' in cells && (state === undefined || cells.state === state))
    .flatMap(({ cells }) => codeSpans(cells[column] ?? ''));
}
