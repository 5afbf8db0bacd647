/**
 * Formats the results of `conformance`, as tables for a person, or as JSON or JUnit XML for a CI
 * system.
 */

import { type PlainObject, plainJson, plainObject } from '../../base/plain-value.js';
import { junitXml } from '../../tools/conformance/junit.js';
import {
  type CheckResult,
  type CheckState,
  inState,
  type Report,
} from '../../tools/conformance/report.js';
import type { OutputFormat } from '../output/output-format.js';
import { table } from '../output/table-printer.js';

const STATES: readonly CheckState[] = [
  'ok',
  'missing',
  'no answer',
  'not in this release',
  'not checked',
];

/** Returns a report as text. `simple` lists what is missing, and `table` lists all results. */
export function formatReport(report: Report, format: OutputFormat): string {
  if (format === 'junit') return junitXml(report);
  if (format === 'json') return `${plainJson(jsonOf(report))}\n`;
  const draw = (heads: readonly string[], rows: readonly (readonly string[])[]): string =>
    rows.length === 0 ? '' : table(heads, rows, 'left').toString();
  const lines =
    format === 'table'
      ? draw(
          ['AREA', 'CHECK', 'RESULT', 'DETAIL'],
          report.results.map(({ area, name, state, detail }) => [area, name, state, detail]),
        )
      : draw(
          ['AREA', 'MISSING', 'REASON'],
          inState(report, 'missing').map(({ area, name, detail }) => [area, name, detail]),
        );
  const unanswered = format === 'table' ? [] : inState(report, 'no answer');
  const unansweredTable = draw(
    ['AREA', 'NO ANSWER', 'REASON'],
    unanswered.map(({ area, name, detail }) => [area, name, detail]),
  );
  return `${lines}${unansweredTable}${summary(report)}\n`;
}

/** Counts the results, and says why some features were not checked. */
function summary(report: Report): string {
  const counts = STATES.flatMap((state) => {
    const results = inState(report, state);
    if (results.length === 0 && state !== 'missing') return [];
    const reasons = state === 'not checked' ? ` (${reasonsOf(results)})` : '';
    return [`${results.length} ${state}${reasons}`];
  });
  const server = report.version === undefined ? 'unknown version' : `etcd ${report.version}`;
  return `${report.endpoint} (${server}): ${counts.join(', ')}`;
}

function reasonsOf(results: readonly CheckResult[]): string {
  return [...new Set(results.map(({ detail }) => detail))].join('; ');
}

function jsonOf({ endpoint, version, seconds, results }: Report): PlainObject {
  return plainObject([
    ['endpoint', endpoint],
    ['version', version ?? null],
    ['seconds', rounded(seconds)],
    ['missing', results.filter(({ state }) => state === 'missing').length],
    ['unanswered', results.filter(({ state }) => state === 'no answer').length],
    ['checks', results.map((result) => plainObject(jsonFieldsOf(result)))],
  ]);
}

function jsonFieldsOf({ area, name, state, detail, since, seconds }: CheckResult) {
  return [
    ['area', area],
    ['name', name],
    ['state', state],
    ['detail', detail],
    ['since', since ?? null],
    ['seconds', rounded(seconds)],
  ] as const;
}

function rounded(seconds: number): number {
  return Number(seconds.toFixed(3));
}
