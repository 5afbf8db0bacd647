import { counted } from '../../base/counted.js';
import { listText } from '../../base/list-text.js';
import { lengthText } from '../../base/period.js';
import type { Colours } from '../../base/platform/colours.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import type { BackupCheck } from '../../tools/backup/restore/check-backups.js';
import { expiryText, renewalCommands } from '../../tools/nodes/certificate-dates.js';
import type { Readiness } from '../../tools/nodes/readiness.js';
import { wrap } from '../catalog/wrap.js';

/* What `backup verify --drill` says about the nodes of a control plane. */

type NodeCheck = Extract<BackupCheck, { readonly part: 'files' }> & {
  readonly node: string;
  readonly start: NonNullable<Extract<BackupCheck, { readonly part: 'files' }>['start']>;
};
type Row = readonly [result: 'ok' | 'FAILED' | 'not checked', subject: string, text: string];

export function isNodeCheck(check: BackupCheck): check is NodeCheck {
  return check.part === 'files' && check.start !== undefined;
}

export function readinessJson({ missing, unchecked, expired, validUntil }: Readiness): object {
  return { missing, unchecked, expired: expired.map(({ path }) => path), valid_until: validUntil };
}

/** Returns what a node's line of results leaves out. */
export function nodeNotes({ node, start }: NodeCheck): string[] {
  const expired = start.expired.filter(({ isFatal }) => !isFatal).map(expiryText);
  return [
    ...start.unchecked.map((text) => `not checked on ${node}: ${shownText(text)}`),
    ...expired.map((text) => `on ${node}, ${shownText(text)}`),
  ];
}

/** Returns the flags and commands that complete the files of a node, each with a heading. */
export function nodeAdvice({ node, start: { missing, expired } }: NodeCheck): string[] {
  const flags = missing.map((path) => `--include ${shellWord(path)}`).join(' ');
  const renewal = renewalCommands(expired).map((command) => `  ${command}\n`);
  return [
    missing.length > 0 &&
      `Check that ${node} has ${missing.length === 1 ? 'it' : 'them'}, and add to its backup:\n  ${flags}\n`,
    expired.length > 0 &&
      `Renew the certificates on ${node}, now or after a restore:\n${renewal.join('')}`,
  ].filter((text) => text !== false);
}

/**
 * Returns the screen for a terminal: the answer, the checks of each node, and what to do.
 * @param checks those of one backup, whose data is sound
 */
export function drillScreen(
  checks: readonly BackupCheck[],
  nowMillis: number,
  width: number,
  colours: Colours,
): string {
  const nodes = checks.filter(isNodeCheck);
  const rows = nodes.map((each) => rowsOf(each, checks));
  const resultWidth = Math.max(...rows.flat().map(([result]) => result.length));
  const paint = { ok: colours.green, FAILED: colours.red, 'not checked': colours.yellow };
  const rowText = ([result, subject, text]: Row): string =>
    wrap(text, width, `  ${result.padEnd(resultWidth)}  ${subject.padEnd(15)}`).replace(
      result,
      paint[result](result),
    );
  const tables = nodes.map(
    ({ node }, at) =>
      (nodes.length > 1 ? `${node}\n` : '') + (rows[at] ?? []).map(rowText).join(''),
  );
  const advice = nodes.flatMap(nodeAdvice).map((text) => `\n${text}`);
  return wrap(headline(nodes, rows, nowMillis), width) + tables.join('') + advice.join('');
}

function headline(nodes: readonly NodeCheck[], rows: readonly Row[][], nowMillis: number): string {
  const { keys = 0, millis = nowMillis } = nodes[0]?.start ?? {};
  const age = lengthText(Math.max(0, nowMillis - millis));
  const data = `The data restores (${counted(keys, 'key')}, ${age} old)`;
  const having = (wanted: Row[0]) =>
    nodes.filter((_, at) => rows[at]?.some(([result]) => result === wanted));
  const names = (some: readonly NodeCheck[]): string =>
    `${some.length === 1 ? 'node' : 'nodes'} ${listText(some.map(({ node }) => node))}`;
  if (having('FAILED').length > 0)
    return `${data}, but ${names(having('FAILED'))} would not start.`;
  if (having('not checked').length > 0)
    return `${data}. Nothing is known to stop ${names(nodes)}, but not all was checked.`;
  return `${data}, and so do the files of ${names(nodes)}.`;
}

function rowsOf({ node, start }: NodeCheck, checks: readonly BackupCheck[]): Row[] {
  const { failures, unchecked, expired, validUntil, fileCount, untriedKeys } = start;
  const atRest = checks.flatMap((check): Row[] => {
    if (check.part !== 'at_rest' || (check.node ?? node) !== node) return [];
    if (check.state !== 'sound') return [['FAILED', 'at-rest keys', check.problem]];
    return [['ok', 'at-rest keys', `values decrypt with ${listText(check.keys)}`]];
  });
  const each = (result: Row[0], subject: string, texts: readonly string[]): Row[] =>
    texts.map((text) => [result, subject, text]);
  const isFine = failures.length + unchecked.length === 0;
  const expiries = (isFatal: boolean): string[] =>
    expired.filter((one) => one.isFatal === isFatal).map((one) => shownText(expiryText(one)));
  return [
    ...atRest,
    ...each('not checked', 'at-rest keys', untriedKeys),
    ...each(
      'ok',
      'certificates',
      validUntil && expired.length === 0 ? [`valid until ${validUntil.slice(0, 10)}`] : [],
    ),
    ...each('FAILED', 'certificates', expiries(true)),
    ...each(
      'not checked',
      'certificates',
      expiries(false).map((text) => `${text}; it may be unused`),
    ),
    ...each(
      'ok',
      'files',
      isFine ? [`${counted(fileCount, 'file')}, with all that its programs name`] : [],
    ),
    ...each('FAILED', 'files', failures.map(shownText)),
    ...each('not checked', 'files', unchecked.map(shownText)),
  ];
}
