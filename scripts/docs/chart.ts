import { card, escapeXml } from './svg.js';

/** The files with the figures, in the order of the chart. */
export const CHART_DATA = {
  apiserver: 'docs/images/apiserver.json',
  bench: 'docs/images/bench.json',
};

export interface ChartRow {
  readonly title: string;
  readonly unit: string;
  readonly better: 'more' | 'less';
  readonly ours: number;
  readonly etcd: number;
  /** The measured ratio, if the two values are too rounded to give it. */
  readonly ratio?: number;
}

/** Figures that were measured together. */
export interface ChartGroup {
  readonly title: string;
  /** The versions and the machine. */
  readonly conditions: string;
  readonly rows: readonly ChartRow[];
}

const WIDTH = 820;
const MARGIN = 20;
const BAR = { left: 290, longest: 290, height: 13 };
const ROW_HEIGHT = 42;
const COLOURS = { ours: '#0969da', etcd: '#afb8c1', text: '#1f2328', muted: '#59636e' };
const VERDICT_COLOURS = { ahead: '#1a7f37', level: COLOURS.muted, behind: '#cf222e' };
/** Figures that differ by less than this factor are within the noise of a run. */
const LEVEL_FACTOR = 1.1;

/** Draws a pair of bars for each figure. Each pair has its own scale, which starts at zero. */
export function chartSvg(groups: readonly ChartGroup[]): string {
  const elements = [
    bar(BAR.left, 16, BAR.height, COLOURS.ours),
    text(BAR.left + 19, 28, 'etcdkit'),
    bar(BAR.left + 90, 16, BAR.height, COLOURS.etcd),
    text(BAR.left + 109, 28, 'etcd'),
    text(WIDTH - MARGIN, 28, 'etcdkit / etcd', { end: true }),
  ];
  let y = 60;
  for (const { title, conditions, rows } of groups) {
    elements.push(text(MARGIN, y, title, { bold: true }));
    elements.push(text(MARGIN, y + 17, conditions, { small: true, colour: COLOURS.muted }));
    elements.push(...rows.flatMap((row, at) => pair(row, y + 32 + at * ROW_HEIGHT)));
    y += 56 + rows.length * ROW_HEIGHT;
  }
  const title = 'Speed and memory of etcdkit beside etcd';
  const fontFamily = "Helvetica, Arial, 'DejaVu Sans', sans-serif";
  return card({ title, width: WIDTH, height: y - 16, background: '#ffffff', fontFamily }, elements);
}

function pair(row: ChartRow, top: number): string[] {
  const bars = (['ours', 'etcd'] as const).flatMap((kind, at) => {
    const y = top + at * (BAR.height + 2);
    const width = Math.round((BAR.longest * row[kind]) / Math.max(row.ours, row.etcd));
    const label = `${row[kind].toLocaleString('en-US', { maximumSignificantDigits: 3 })} ${row.unit}`;
    return [
      bar(BAR.left, y, width, COLOURS[kind]),
      text(BAR.left + width + 6, y + 11, label, { small: true }),
    ];
  });
  const ratio = row.ratio ?? row.ours / row.etcd;
  const lead = row.better === 'more' ? ratio : 1 / ratio;
  const verdict = lead >= LEVEL_FACTOR ? 'ahead' : lead > 1 / LEVEL_FACTOR ? 'level' : 'behind';
  const shown = ratio.toLocaleString('en-US', { maximumSignificantDigits: 2 });
  const style = { end: true, bold: true, colour: VERDICT_COLOURS[verdict] };
  return [
    text(MARGIN, top + 11, row.title),
    text(MARGIN, top + 27, `${row.better} is better`, { small: true, colour: COLOURS.muted }),
    ...bars,
    text(WIDTH - MARGIN, top + 19, `${verdict}: ${shown}`, style),
  ];
}

function bar(x: number, y: number, width: number, colour: string): string {
  return `<rect x="${x}" y="${y}" width="${width}" height="${BAR.height}" fill="${colour}"/>`;
}

function text(
  x: number,
  y: number,
  content: string,
  { colour = COLOURS.text, small = false, bold = false, end = false } = {},
): string {
  const style = [
    small ? ' font-size="12"' : '',
    bold ? ' font-weight="bold"' : '',
    end ? ' text-anchor="end"' : '',
  ];
  return `<text x="${x}" y="${y}" fill="${colour}"${style.join('')}>${escapeXml(content)}</text>`;
}
