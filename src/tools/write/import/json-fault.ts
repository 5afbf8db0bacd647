const TOKEN =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: JSON forbids them in strings
  /\s*(?:("[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[^"\\\0-\x1f]*)*")|(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?|true|false|null)|(\S))/y;

type Expected = 'value' | 'name' | 'colon' | 'comma';

/**
 * Returns where in the text of a JSON object a fault lies: at the first thing that JSON does not
 * allow, else at the last member with the given name, else at the start. JSON.parse tells a
 * position only for some faults.
 */
export function faultOffset(text: string, member: string | undefined): number {
  const open: string[] = [];
  let expected: Expected = 'value';
  let previous = { mark: '', offset: 0 };
  let memberOffset = 0;
  TOKEN.lastIndex = 0;
  for (let token = TOKEN.exec(text); token !== null; token = TOKEN.exec(text)) {
    const [, string, scalar, mark = ''] = token;
    const offset = TOKEN.lastIndex - (string ?? scalar ?? mark).length;
    const closes = (open.at(-1) ?? '') + mark === '{}' || (open.at(-1) ?? '') + mark === '[]';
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
