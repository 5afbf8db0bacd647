import type { ProfiledFunction } from '../../base/platform/process/profiler.js';

/**
 * Matches the beginning of a class, up to its body. In the built program, many classes are
 * anonymous and are named only by the variable to which they are assigned.
 */
const CLASS = /(?:([\w$]+)=)?\bclass(?: (?!extends\b)([\w$]+))?(?: extends [^{]+)?\s*\{/g;
/** Matches the modifiers and whitespace between the previous class member and a method's name. */
const MODIFIERS = /(?:\b(?:static|async|get|set)\b|\*|\s)+$/;
/** Maximum length of {@link MODIFIERS} and of the beginning of a class, characters. */
const MAX_PREFIX = 200;

interface ClassStart {
  /** Empty for a class without a name. */
  readonly name: string;
  /** Offset in the source at which the class body begins. */
  readonly body: number;
}

/**
 * Returns a function that names the profiled functions of one source file. V8 reports a method
 * without its class, and many classes have methods with the same name. The class is therefore
 * added: `get` becomes `LmdbBackend.get`.
 */
export function functionNames(source: string): (called: ProfiledFunction) => string {
  const lines = lineStarts(source);
  const classes: ClassStart[] = [...source.matchAll(CLASS)].map((match) => ({
    name: match[1] ?? match[2] ?? '',
    body: match.index + match[0].length,
  }));
  return ({ functionName, lineNumber, columnNumber }) => {
    const name = functionName.replace(/^[gs]et /, '');
    // V8 reports the position of the parameter list, which follows the name.
    const nameStart = (lines[lineNumber] ?? 0) + columnNumber - name.length;
    if (name === '' || !source.startsWith(`${name}(`, nameStart)) return functionName;
    const before = source
      .slice(Math.max(0, nameStart - MAX_PREFIX), nameStart)
      .replace(MODIFIERS, '');
    const ownClass = classes.findLast(({ body }) => body <= nameStart);
    if (ownClass === undefined || ownClass.name === '') return functionName;
    // A class member follows a `}` or `;`, or is the first in its class. Functions and methods of
    // object literals are preceded by other characters.
    const isMember = /[};]$/.test(before) || isFirstMember(before);
    return isMember ? `${ownClass.name}.${functionName}` : functionName;
  };
}

function isFirstMember(before: string): boolean {
  return [...before.matchAll(CLASS)].some(({ 0: text, index }) => {
    return index + text.length === before.length;
  });
}

function lineStarts(source: string): number[] {
  const starts = [0];
  for (let at = source.indexOf('\n'); at >= 0; at = source.indexOf('\n', at + 1)) {
    starts.push(at + 1);
  }
  return starts;
}
