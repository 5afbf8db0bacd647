/*
 * Finds the place of an error in a JSON object, so that `import` can name its line. `JSON.parse`
 * gives a position only for some errors. This runs only after an object has been refused.
 */

/** Matches the next token. Its groups are a string, another scalar, and any other character. */
const TOKEN =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: JSON forbids them in strings
  /\s*(?:("[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[^"\\\0-\x1f]*)*")|(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)|(\S))/y;

type Expected = 'value' | 'name' | 'colon' | 'comma';

/**
 * Returns the offset of the first token that JSON does not allow. If the syntax is right, returns
 * the offset of the object's last top-level field named `member`, or else 0.
 */
export function faultOffset(text: string, member: string | undefined): number {
  /** The brackets that are open, the innermost last. */
  const open: string[] = [];
  let expected: Expected = 'value';
  let previous = { mark: '', offset: 0 };
  let memberOffset = 0;
  TOKEN.lastIndex = 0;
  for (let token = TOKEN.exec(text); token !== null; token = TOKEN.exec(text)) {
    const [, string, scalar, mark = ''] = token;
    const offset = TOKEN.lastIndex - (string ?? scalar ?? mark).length;
    const closes = (open.at(-1) ?? '') + mark === '{}' || (open.at(-1) ?? '') + mark === '[]';
    // A trailing comma is blamed on the comma, which may be a line above the bracket.
    if (closes && previous.mark === ',') return previous.offset;
    if (closes && (expected === 'comma' || previous.mark === open.at(-1))) {
      open.pop();
      expected = 'comma';
    } else if (expected === 'name' && string !== undefined) {
      if (open.length === 1 && JSON.parse(string) === member) memberOffset = offset;
      expected = 'colon';
    } else if (expected === 'colon' && mark === ':') expected = 'value';
    else if (expected === 'comma' && mark === ',')
      expected = open.at(-1) === '{' ? 'name' : 'value';
    else if (expected === 'value' && mark === '') expected = 'comma';
    else if (expected === 'value' && (mark === '{' || mark === '[')) {
      open.push(mark);
      expected = mark === '{' ? 'name' : 'value';
    } else return offset;
    previous = { mark, offset };
  }
  return memberOffset;
}
