/**
 * Recognizes what a shell would interpret and `batch` does not. Taken literally, such text becomes
 * an argument: `del a >/dev/null` would delete the range from `a` to `>/dev/null`.
 */

/** Stands for a quoted part of a word. */
export const QUOTED = '\ufffc';

const EXPANSION = /\$[\w{([@*#?$!-]/;

/** Patterns for the unquoted text of a word, each with its meaning in a shell. */
const SYNTAX: readonly (readonly [RegExp, string])[] = [
  [/\$\(|`/, 'the output of a command'],
  [EXPANSION, 'a variable'],
  [/<</, 'a here-document'],
  [/[<>]/, 'a redirection'],
  [/&&|\|\||;/, 'a list of commands'],
  [/\|/, 'a pipe'],
  [/&/, 'a command in the background'],
  [/[()]/, 'a subshell'],
  [/^~/, 'a home directory'],
];

/** Flags, URLs and IPv6 addresses, which no file's name matches, so that a shell passes them on. */
const NO_PATTERN = /^--|^[a-z]+:\/\/|^\[[\da-f:]+\]:\d/i;

/** Keywords and built-in commands. They decide whether and how the following lines run. */
const SHELL_WORDS: ReadonlySet<string> = new Set(
  `! . : [ [[ { } alias break case cd command continue declare do done echo elif else esac eval exit
  fi for function if local printf read readonly return select set shift source test then time trap
  typeset umask unset until wait while`.split(/\s+/),
);
const ASSIGNMENT = /^[A-Za-z_]\w*\+?=/;

/**
 * Returns why a word is refused, or undefined if a shell takes it literally, too.
 * @param bare the word with {@link QUOTED} for each quoted part
 */
export function syntaxInWord(bare: string): string | undefined {
  for (const [pattern, meaning] of SYNTAX) {
    const found = pattern.exec(bare)?.[0];
    if (found !== undefined) return refusal(found.startsWith('$') ? '$' : found, meaning);
  }
  if (/,|\.\./.test(enclosed(bare, '{', '}'))) return refusal('{', 'a list of words');
  const pattern = /[*?]/.exec(bare)?.[0] ?? (enclosed(bare, '[', ']') === '' ? undefined : '[');
  if (pattern === undefined || NO_PATTERN.test(bare)) return undefined;
  return refusal(pattern, 'a pattern for file names');
}

/** Returns why the text between double quotes is refused. Escapes must have been taken out. */
export function syntaxInDoubleQuotes(text: string): string | undefined {
  if (text.includes('`')) return refusal('`', 'the output of a command, also in double quotes');
  return EXPANSION.test(text) ? refusal('$', 'an expansion, also in double quotes') : undefined;
}

/** Returns why a line that begins with these words is refused. */
export function syntaxAtStart([first = '', second = '']: readonly string[]): string | undefined {
  if (ASSIGNMENT.test(first) || (first === 'export' && ASSIGNMENT.test(second))) {
    return 'batch does not set variables; set them for batch itself, or use flags';
  }
  return SHELL_WORDS.has(first) ? `"${first}" belongs to the shell, and batch is none` : undefined;
}

/** Returns the text between the first opening and the last closing character. */
function enclosed(text: string, opening: string, closing: string): string {
  const start = text.indexOf(opening);
  return start < 0 ? '' : text.slice(start + 1, Math.max(start, text.lastIndexOf(closing)));
}

function refusal(text: string, meaning: string): string {
  return `"${text}" is shell syntax for ${meaning}, which batch does not have; if it is text, put it in single quotes`;
}
