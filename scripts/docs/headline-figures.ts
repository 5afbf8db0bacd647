import { figuresOf, withFigures } from './figure-tables.js';
import { table } from './markdown.js';

interface Headline {
  readonly title: string;
  /** The name of a table in docs/performance.md. */
  readonly from: string;
  /** Matches up to the end of the title of a row. */
  readonly row: RegExp;
}

const HEADLINES: readonly Headline[] = [
  {
    title: 'restore a compressed backup of a 2 GB database',
    from: 'everyday-large',
    row: /^\| backup restore, zstd \|/m,
  },
  { title: 'print 200 MB of keys as JSON', from: 'everyday', row: /^\| get --prefix -w json \|/m },
  {
    title: 'as a server: the longest write while it defragments 1 GB',
    from: 'large',
    row: /^\| defragmentation \|.*\n\| … longest write meanwhile \|/m,
  },
];

/**
 * Returns the README with the figures of the page on performance.
 * @throws Error if that page lacks one
 */
export function withHeadlines(readme: string, performance: string): string {
  const rows = HEADLINES.map(({ title, from, row }) => {
    const [, rest] = figuresOf(performance, from).split(row);
    if (rest === undefined) throw new Error(`the table ${from} has no row for "${title}"`);
    return [title, ...rest.split('|', 2).map((cell) => cell.trim())];
  });
  const header = ['[measured on two cores](docs/performance.md)', 'etcdkit', 'etcd'];
  return withFigures(readme, 'headlines', table(header, rows));
}
