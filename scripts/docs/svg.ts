export function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

export interface Card {
  readonly title: string;
  readonly width: number;
  readonly height: number;
  readonly background: string;
  readonly fontFamily: string;
}

/** Returns a picture with a background and a border, so that it is legible on any page. */
export function card(
  { title, width, height, background, fontFamily }: Card,
  elements: readonly string[],
): string {
  const size = `width="${width}" height="${height}" viewBox="0 0 ${width} ${height}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" ${size} font-family="${fontFamily}" font-size="14">`,
    `<title>${escapeXml(title)}</title>`,
    `<rect x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="8" fill="${background}" stroke="#7d8590"/>`,
    ...elements,
    '</svg>\n',
  ].join('\n');
}
