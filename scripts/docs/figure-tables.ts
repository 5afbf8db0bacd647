import type { Figure } from '../../bench/figures/results.js';
import { table } from './markdown.js';

/** Figures that differ by less than this factor are within the noise of a run. */
const NOISE_FACTOR = 1.1;

export type TableFigure = Pick<Figure, 'title' | 'unit' | 'values'>;

/**
 * Returns a table with a row for each figure.
 * @throws Error if there is no figure, or one lacks the value of a program
 */
export function figureTable(figures: readonly TableFigure[]): string {
  if (figures.length === 0) throw new Error('the bench has measured nothing');
  return table(['', 'etcdkit', 'etcd', 'ratio', 'etcdkit is'], figures.map(row));
}

function row({ title, unit, values: { ours, etcd } }: TableFigure): string[] {
  if (ours === undefined || etcd === undefined) throw new Error(`${title} lacks a value`);
  const lead = unit.endsWith('/s') ? ours / etcd : etcd / ours;
  const [better, worse] = comparatives(unit);
  const verdict =
    lead >= NOISE_FACTOR ? better : lead > 1 / NOISE_FACTOR ? 'the same' : `**${worse}**`;
  return [
    // The bench indents a figure that belongs to the one before it.
    title.replace(/^ +/, '… '),
    ...[ours, etcd].map((value) => `${rounded(value, 3)} ${unit}`),
    rounded(ours / etcd, 2),
    verdict,
  ];
}

/**
 * Returns a table of what commands cost etcd. Each row is a figure, and the indented ones after it.
 * @throws Error if there is no figure, or one lacks its value
 */
export function footprintTable(figures: readonly TableFigure[]): string {
  const rows: string[][] = [];
  const columns = new Set(['command', "etcd's CPU time, in snapshots"]);
  for (const { title, unit, values } of figures) {
    if (values.ours === undefined) throw new Error(`${title} lacks a value`);
    if (title.startsWith(' ')) {
      columns.add(title.trim());
      rows.at(-1)?.push(`${rounded(values.ours, 2)} ${unit}`);
    } else rows.push([title.replace(/^[^,]+/, '`$&`'), rounded(values.ours, 2)]);
  }
  if (rows.length === 0) throw new Error('the bench has measured nothing');
  return table([...columns], rows);
}

function comparatives(unit: string): [better: string, worse: string] {
  if (unit.endsWith('B')) return ['smaller', 'larger'];
  if (unit.startsWith('%')) return ['less busy', 'busier'];
  return ['faster', 'slower'];
}

function rounded(value: number, maximumSignificantDigits: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits });
}

/**
 * Replaces the text between `<!-- figures: NAME -->` and `<!-- end -->` in a page.
 * @throws Error if the page has no such place
 */
export function withFigures(page: string, name: string, text: string): string {
  return page.replace(placeOf(page, name), () => `\n${text}\n\n`);
}

/** Returns the text that `withFigures` replaces. */
export function figuresOf(page: string, name: string): string {
  return placeOf(page, name).exec(page)?.[0] ?? '';
}

function placeOf(page: string, name: string): RegExp {
  const place = new RegExp(`(?<=<!-- figures: ${name} -->\\n).*?(?=<!-- end -->)`, 's');
  if (!place.test(page)) throw new Error(`the page has no place for the figures of ${name}`);
  return place;
}
