import { expect, it } from 'vitest';
import { CHART_DATA, chartSvg } from '../../scripts/docs/chart.js';
import { readDocument } from './markdown.js';

it('the chart shows the recorded figures (if not, run `npm run docs:chart`)', () => {
  const groups = Object.values(CHART_DATA).map((path) => JSON.parse(readDocument(path)));
  expect(readDocument('docs/images/figures.svg')).toBe(chartSvg(groups));
});

it.each([
  ['more', 2, 'ahead: 2'],
  ['more', 0.5, 'behind: 0.5'],
  ['less', 2, 'behind: 2'],
  ['less', 0.5, 'ahead: 0.5'],
  ['less', 0.95, 'level: 0.95'],
] as const)('where %s is better, a ratio of %d is shown as "%s"', (better, ours, verdict) => {
  const rows = [{ title: 'work', unit: 's', better, ours, etcd: 1 }];
  expect(chartSvg([{ title: 'group', conditions: '', rows }])).toContain(`>${verdict}<`);
});
