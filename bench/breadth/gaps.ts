import { MEBIBYTE } from '../harness/rounds.js';
import type { ShellRun } from '../harness/shell.js';

/** The most that CPU time may grow for ten times the data. */
export const MAX_GROWTH = 12;
const MAX_MEBIBYTES = 300;
/** A command is not slower than its peer for the CPU time that Node.js needs to start it. */
const START_SECONDS = 0.2;
const REASON_LENGTH = 100;

interface Cost {
  readonly cpuSeconds: number;
  readonly peak: number;
  /** The CPU time of the real etcds meanwhile. */
  readonly clusterSeconds: number;
}

/** A failed command has no cost, so that it cannot pass for a fast one. */
export type Outcome =
  | ({ readonly kind: 'done' } & Cost)
  | ({ readonly kind: 'cut off'; readonly limit: NonNullable<ShellRun['cutOff']> } & Cost)
  | { readonly kind: 'failed'; readonly reason: string };

export interface Result {
  readonly title: string;
  /** On a tenth of the data. */
  readonly small: Outcome;
  readonly large: Outcome;
  /** On the large data; undefined if the row has no peer. */
  readonly peer: Outcome | undefined;
}

function costOf(outcome: Outcome | undefined): Cost | undefined {
  return outcome?.kind === 'failed' ? undefined : outcome;
}

/** Undefined unless both runs came to their end. */
export function growthOf({ small, large }: Result): number | undefined {
  if (small.kind !== 'done' || large.kind !== 'done') return undefined;
  return large.cpuSeconds / small.cpuSeconds;
}

/** Returns the CPU time of a finished run, including what it has made etcd do. */
export function totalOf(outcome: Outcome | undefined): number | undefined {
  return outcome?.kind === 'done' ? outcome.cpuSeconds + outcome.clusterSeconds : undefined;
}

/** Describes each run of a row that did not come to its end. */
export function troublesOf({ small, large, peer }: Result): string[] {
  const runs = [
    ['', large],
    ['at a tenth ', small],
    ['peer ', peer],
  ] as const;
  return runs.flatMap(([which, outcome]) => {
    if (outcome?.kind === 'failed') return `${which}FAILED: ${outcome.reason}`;
    return outcome?.kind === 'cut off' ? `${which}CUT OFF: ${outcome.limit}` : [];
  });
}

/** Returns by which factor a row exceeds each of its bounds, the largest first. */
function gapsOf(result: Result): [name: string, factor: number][] {
  const [ours = 0, peer = Number.POSITIVE_INFINITY] = [result.large, result.peer].map(totalOf);
  const factors = {
    growth: (growthOf(result) ?? 0) / MAX_GROWTH,
    memory: (costOf(result.large)?.peak ?? 0) / MEBIBYTE / MAX_MEBIBYTES,
    slower: ours / (peer + START_SECONDS),
  };
  return Object.entries(factors)
    .filter(([, factor]) => factor > 1)
    .sort(([, left], [, right]) => right - left);
}

/** Orders the rows: those that did not end, then those with gaps, then the rest by CPU time. */
export function worstFirst(results: readonly Result[]): Result[] {
  const troubles = (result: Result): number => Math.sign(troublesOf(result).length);
  const gap = (result: Result): number => gapsOf(result)[0]?.[1] ?? 0;
  const total = ({ large }: Result): number => totalOf(large) ?? 0;
  return results.toSorted(
    (a, b) => troubles(b) - troubles(a) || gap(b) - gap(a) || total(b) - total(a),
  );
}

/** Formats the rows as a table of Markdown, which takes one line for each. */
export function gapTable(results: readonly Result[]): string {
  const head = ['row', 'CPU s, a tenth', 'CPU s', 'growth', 'MiB, a tenth', 'MiB', 'etcd CPU s'];
  const lines = [
    [...head, 'peer CPU s', 'ratio', 'gaps'],
    ['---', ...Array.from({ length: 8 }, () => '--:'), '---'],
    ...worstFirst(results).map(cellsOf),
  ];
  return [
    ...lines.map((cells) => `| ${cells.join(' | ')} |`),
    '',
    `Gaps are multiples of a bound: a growth of ${MAX_GROWTH}, ${MAX_MEBIBYTES} MiB, or the peer's CPU time and ${START_SECONDS} s.`,
    "The peer's CPU time and both sides of the ratio include etcd's.",
  ].join('\n');
}

function cellsOf(result: Result): string[] {
  const { title, small, large } = result;
  const cell = (outcome: Outcome, digits: number, read: (cost: Cost) => number): string => {
    if (outcome.kind === 'failed') return '';
    return `${outcome.kind === 'cut off' ? '>' : ''}${read(outcome).toFixed(digits)}`;
  };
  const [ours, peer] = [large, result.peer].map(totalOf);
  const notes = [
    ...troublesOf(result).map((text) => text.replace(/[\s|]+/g, ' ').slice(0, REASON_LENGTH)),
    ...gapsOf(result).map(([name, factor]) => `${name} ${factor.toFixed(1)}`),
  ];
  return [
    title,
    ...[small, large].map((run) => cell(run, 2, ({ cpuSeconds }) => cpuSeconds)),
    growthOf(result)?.toFixed(1) ?? '',
    ...[small, large].map((run) => cell(run, 0, ({ peak }) => peak / MEBIBYTE)),
    cell(large, 2, ({ clusterSeconds }) => clusterSeconds),
    peer?.toFixed(2) ?? '',
    ours === undefined || peer === undefined ? '' : (ours / peer).toFixed(2),
    notes.join('; '),
  ];
}
