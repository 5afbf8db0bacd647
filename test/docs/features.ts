import { codeSpans, readDocument, tableRows } from './markdown.js';

/** A row of docs/compatibility.md. */
export interface Feature {
  readonly name: string;
  readonly state: string;
  readonly note: string;
  readonly flags: readonly string[];
}

/** All rows of the page. */
export const compatibilityRows = tableRows(readDocument('docs/compatibility.md'));

/**
 * Returns the rows of all tables that have a column with the heading `column`. That column contains
 * the names of the features.
 *
 * @param section matches the headings of the sections to search; default: all
 */
export function features(column: string, section = /./): Feature[] {
  return compatibilityRows
    .filter(({ section: heading, cells }) => column in cells && section.test(heading))
    .map(({ cells }) => ({
      name: codeSpans(cells[column] ?? '')[0] ?? '',
      state: cells.state ?? '',
      note: cells.note ?? '',
      flags: codeSpans(cells.flags ?? ''),
    }));
}

/** Headings of the sections that list the server's flags. */
export const SERVER_SECTIONS =
  /^(Member|Clustering|Security|Logging, monitoring and tracing|Features|Other)$/;
