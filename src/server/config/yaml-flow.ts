/** A block scalar, which starts with `|` or `>` at the end of a line and keeps its whitespace. */
const BLOCK_TEXT = /[:-][ \t]+[|>][-+\d]*[ \t]*(#.*)?$/m;

/**
 * What may precede a flow list or map: a key, a dash, an anchor, a tag or the start of the line.
 */
const BEFORE_BRACKET = /(^|:[ \t]|-[ \t]|[&!]\S*[ \t])[ \t]*$/;

/**
 * Indents the continuation lines of flow lists and maps (`[...]`, `{...}`). YAML 1.1 allows such
 * lines at any indentation, but the parser does not. Returns undefined if there are no such lines,
 * or if they cannot be detected reliably.
 */
export function indentBrackets(text: string): string | undefined {
  if (BLOCK_TEXT.test(text)) return undefined;
  let depth = 0;
  let indentation = '';
  const lines = text.split('\n').map((line) => {
    const isInside = depth > 0;
    if (!isInside) indentation = ' '.repeat(line.search(/\S|$/) + 1);
    depth = depthAfter(line, depth);
    return isInside ? indentation + line : line;
  });
  const indented = lines.join('\n');
  return depth === 0 && indented !== text ? indented : undefined;
}

/** Maximum number of characters to examine before a bracket. */
const CONTEXT = 200;

const QUOTED = /"(?:\\.|[^"\\])*"|'(?:''|[^'])*'/y;

/**
 * Returns how many brackets are open at the end of a line. Quoted text and comments are skipped.
 */
function depthAfter(line: string, before: number): number {
  let depth = before;
  for (let at = 0; at < line.length; at += 1) {
    const character = line[at] ?? '';
    const previous = line[at - 1] ?? ' ';
    if (character === '#' && /\s/.test(previous)) break;
    if (/["']/.test(character) && /[\s[{,:]/.test(previous)) {
      QUOTED.lastIndex = at;
      if (QUOTED.test(line)) at = QUOTED.lastIndex - 1;
    } else if (/[[{]/.test(character)) {
      const context = line.slice(Math.max(0, at - CONTEXT), at);
      if (depth > 0 || BEFORE_BRACKET.test(context)) depth += 1;
    } else if (/[\]}]/.test(character) && depth > 0) {
      depth -= 1;
    }
  }
  return depth;
}
