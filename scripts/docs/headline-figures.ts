import { figuresOf, withFigures } from './figure-tables.js';
import { table } from './markdown.js';

interface Headline {
  readonly title: string;
  /** The name of a table in docs/performance.md. */
  readonly from: string;
  /** Matches up to the end of the title of a row. */
  readonly row: RegExp;
}

/** The everyday jobs at 275 MiB and the server, including those where etcdkit is slower. */
const HEADLINES: readonly Headline[] = [
  { title: 'make a checked backup', from: 'everyday', row: /^\| backup run, zstd \|/m },
  { title: 'restore that backup', from: 'everyday', row: /^\| backup restore, zstd \|/m },
  { title: 'restore a snapshot', from: 'everyday', row: /^\| snapshot restore \|/m },
  { title: 'show the status of a snapshot', from: 'everyday', row: /^\| snapshot status \|/m },
  { title: 'print all keys as JSON', from: 'everyday', row: /^\| get --prefix -w json \|/m },
  {
    title: 'server: puts over 100 connections',
    from: 'go-client',
    row: /^\| Go client: put, 100 connections \|/m,
  },
  {
    title: 'server: uncached ranges of 1,000 keys',
    from: 'lists',
    row: /^\| range of 1,000 keys, right after a restart \|/m,
  },
  {
    title: 'server: memory under kube-apiserver',
    from: 'apiserver',
    row: /^\| … anonymous memory \|/m,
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
  const header = ['[on two cores](docs/performance.md)', 'etcdkit', 'etcd'];
  return withFigures(readme, 'headlines', table(header, rows));
}
