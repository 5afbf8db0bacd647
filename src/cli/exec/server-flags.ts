/**
 * Returns the server's arguments from the items of `exec --server-flags`. That flag is a list, so
 * the parser has split it at every comma, also at those inside a value. This function joins such
 * values again: `--cors=a,b` arrives as `--cors=a` and `b`, and becomes one argument. `--cors,a,b`
 * becomes the two arguments `--cors` and `a,b`.
 */
export function serverArguments(items: readonly string[]): string[] {
  const words: string[] = [];
  for (const item of items) {
    const last = words.at(-1);
    const endsWithValue = last !== undefined && (last.includes('=') || !last.startsWith('-'));
    if (endsWithValue && !item.startsWith('-')) words[words.length - 1] = `${last},${item}`;
    else words.push(item);
  }
  return words;
}
