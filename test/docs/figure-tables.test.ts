import { expect, it } from 'vitest';
import { figureTable, footprintTable, withFigures } from '../../scripts/docs/figure-tables.js';
import { withHeadlines } from '../../scripts/docs/headline-figures.js';
import { readDocument } from './markdown.js';

it.each([
  ['calls/s', 2, '| 2 | faster |'],
  ['calls/s', 0.5, '| 0.5 | **slower** |'],
  ['s', 2, '| 2 | **slower** |'],
  ['MiB', 0.5, '| 0.5 | smaller |'],
  ['MiB', 2, '| 2 | **larger** |'],
  ['% of a core', 2, '| 2 | **busier** |'],
  ['s', 0.95, '| 0.95 | the same |'],
])('in %s, a ratio of %d is shown as "%s"', (unit, ours, cells) => {
  expect(figureTable([{ title: 'work', unit, values: { ours, etcd: 1 } }])).toContain(cells);
});

it('a figure of only one program is refused', () => {
  expect(() => figureTable([{ title: 'work', unit: 's', values: { ours: 1 } }])).toThrow('work');
});

it('the costs of a command share a row', () => {
  const figures = ['doctor', 'ui, first page'].flatMap((title) => [
    { title, unit: 'snapshots', values: { ours: 0.123 } },
    { title: '  answer after', unit: 's', values: { ours: 2 } },
  ]);
  expect(footprintTable(figures).split('\n')).toEqual([
    "| command | etcd's CPU time, in snapshots | answer after |",
    '|---|---|---|',
    '| `doctor` | 0.12 | 2 s |',
    '| `ui`, first page | 0.12 | 2 s |',
  ]);
});

it('only the named table of a page is replaced', () => {
  const place = (name: string, text: string) => `<!-- figures: ${name} -->\n${text}<!-- end -->\n`;
  const page = place('a', 'old\n') + place('b', 'old\n');
  expect(withFigures(page, 'a', 'new')).toBe(place('a', '\nnew\n\n') + place('b', 'old\n'));
  expect(() => withFigures(page, 'c', 'new')).toThrow('no place');
});

it('the README has the figures of the page on performance', () => {
  const readme = readDocument('README.md');
  const page = readDocument('docs/performance.md');
  expect(readme).toBe(withHeadlines(readme, page));
  const measuredAgain = page.replace(/^(\| snapshot status \|).*?\|/m, '$1 7 ms |');
  expect(withHeadlines(readme, measuredAgain)).toContain('status of a snapshot | 7 ms |');
  expect(() => withHeadlines(readme, withFigures(page, 'everyday', ''))).toThrow('has no row');
});
