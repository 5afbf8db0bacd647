import { expect, it } from 'vitest';
import { functionNames } from '../../../src/server/profiling/function-names.js';

const SOURCE = `import x from"y";function plain(a){}var o={inObject(a){},next(a){}};
var Store=class _Store extends Base{#a;static#b=1;first(a){}async*second(a){}get size(){}#hidden(a){return{inner(b){}}}static make(a){}arrow=a=>a;last(a){}};var Other=class{only(a){}};function late(a){}
class Readable {
  read(a) {}

  async write(a) {}
}`;

/** Returns the name for the function whose parameters begin after `text`. */
function nameAfter(text: string, functionName: string): string {
  const at = SOURCE.indexOf(text) + text.length;
  const lines = SOURCE.slice(0, at).split('\n');
  const columnNumber = lines.at(-1)?.length ?? 0;
  const lineNumber = lines.length - 1;
  return functionNames(SOURCE)({ functionName, url: '', lineNumber, columnNumber });
}

it.each([
  ['function plain', 'plain', 'plain'],
  ['{inObject', 'inObject', 'inObject'],
  [',next', 'next', 'next'],
  ['first', 'first', 'Store.first'],
  ['second', 'second', 'Store.second'],
  ['get size', 'get size', 'Store.get size'],
  ['#hidden', '#hidden', 'Store.#hidden'],
  ['{inner', 'inner', 'inner'],
  ['make', 'make', 'Store.make'],
  ['arrow=', 'arrow', 'arrow'],
  ['last', 'last', 'Store.last'],
  ['only', 'only', 'Other.only'],
  ['function late', 'late', 'late'],
  ['  read', 'read', 'Readable.read'],
  ['async write', 'write', 'Readable.write'],
])(
  'the function after "%s" has the V8 name %s and the profile name %s',
  (text, functionName, name) => {
    expect(nameAfter(text, functionName)).toBe(name);
  },
);

it('keeps the name of a function that is not found at its position in the source', () => {
  const called = { functionName: 'first', url: '', lineNumber: 1, columnNumber: 3 };
  expect(functionNames(SOURCE)(called)).toBe('first');
});
