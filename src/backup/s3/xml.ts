const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

/** Returns the content of all elements with this name. These elements must not be nested. */
export function elements(xml: string, name: string): string[] {
  const found: string[] = [];
  const [start, end] = [`<${name}>`, `</${name}>`];
  for (let at = xml.indexOf(start); at >= 0; at = xml.indexOf(start, at)) {
    at += start.length;
    const stop = xml.indexOf(end, at);
    if (stop < 0) break;
    found.push(xml.slice(at, stop));
    at = stop;
  }
  return found;
}

/** Returns the text of the first element of this name, or an empty string if there is none. */
export function elementText(xml: string, name: string): string {
  const [content = ''] = elements(xml, name);
  return content.replace(/&(?:#(\d+)|#x([\da-f]+)|(\w+));/gi, (entity, decimal, hex, word) => {
    const code = decimal === undefined ? Number.parseInt(hex ?? '', 16) : Number(decimal);
    if (Number.isNaN(code)) return ENTITIES[word] ?? entity;
    return code <= 0x10ffff ? String.fromCodePoint(code) : entity;
  });
}
