import { card, escapeXml } from './svg.js';

const CELL = { width: 8.4, height: 20 };
const MARGIN = 18;
const BACKGROUND = '#161b22';
const FOREGROUND = '#e6edf3';
/** The colours of the codes 30 to 37. */
const COLOURS = [
  '#6e7681',
  '#ff7b72',
  '#3fb950',
  '#d29922',
  '#58a6ff',
  '#bc8cff',
  '#39c5cf',
  '#e6edf3',
];
const PLAIN = { colour: FOREGROUND, bold: false, dim: false, inverse: false };
const STYLE_SEQUENCE = new RegExp(`${'\x1b'}\\[([\\d;]*)m`);

type Style = typeof PLAIN;

/** Draws a screen of narrow characters, as `tmux capture-pane -e` prints it. */
export function terminalSvg(title: string, screen: string): string {
  const elements: string[] = [];
  const lines = screen.split('\n');
  let style = PLAIN;
  let columns = 0;
  for (const [row, line] of lines.entries()) {
    let column = 0;
    // Text and the codes of a style alternate.
    for (const [at, part] of line.split(STYLE_SEQUENCE).entries()) {
      if (at % 2 === 1) {
        style = part.split(';').map(Number).reduce(changed, style);
        continue;
      }
      elements.push(...drawn(part, column, row, style));
      column += part.length;
    }
    columns = Math.max(columns, column);
  }
  const width = Math.round(columns * CELL.width) + 2 * MARGIN;
  const height = lines.length * CELL.height + 2 * MARGIN;
  const fontFamily = "Menlo, Consolas, 'DejaVu Sans Mono', monospace";
  return card({ title, width, height, background: BACKGROUND, fontFamily }, elements);
}

function changed(style: Style, code: number): Style {
  if (code === 0) return PLAIN;
  if (code === 1) return { ...style, bold: true };
  if (code === 2) return { ...style, dim: true };
  if (code === 7) return { ...style, inverse: true };
  if (code === 39) return { ...style, colour: FOREGROUND };
  // The default background is the only one.
  if (code === 49) return style;
  const colour = COLOURS[code - 30];
  if (colour === undefined) throw new Error(`the style ${code} cannot be drawn`);
  return { ...style, colour };
}

/** Places each word on its own, so that columns stay aligned in any font. */
function drawn(text: string, column: number, row: number, style: Style): string[] {
  const x = (offset: number): string => (MARGIN + (column + offset) * CELL.width).toFixed(1);
  const y = MARGIN + row * CELL.height;
  const words = [...text.matchAll(/\S+/g)].map(
    ({ 0: word, index }) => `<tspan x="${x(index)}">${escapeXml(word)}</tspan>`,
  );
  const width = (text.length * CELL.width).toFixed(1);
  const box = `<rect x="${x(0)}" y="${y}" width="${width}" height="${CELL.height}" fill="${style.colour}"/>`;
  const look = [
    `fill="${style.inverse ? BACKGROUND : style.colour}"`,
    ...(style.bold ? ['font-weight="bold"'] : []),
    ...(style.dim ? ['opacity="0.65"'] : []),
  ];
  return [
    ...(style.inverse && text !== '' ? [box] : []),
    ...(words.length === 0
      ? []
      : [`<text y="${y + 15}" ${look.join(' ')}>${words.join('')}</text>`]),
  ];
}
