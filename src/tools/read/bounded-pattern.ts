import { createContext, Script } from 'node:vm';
import { errorMessage } from '../../base/errors.js';
import { shownText } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';

/** The CPU time that a pattern may take for one page of keys, which is a few megabytes. */
const MAX_MATCH_MILLIS = 2_000;

export interface PatternOptions {
  /** A regular expression of JavaScript. */
  readonly pattern: string;
  /** Whether the pattern is plain text instead. */
  readonly isLiteral?: boolean | undefined;
  readonly ignoresCase?: boolean | undefined;
}

/**
 * Returns a global expression whose `^` and `$` match at each line.
 * @throws ToolError
 */
export function compilePattern({ pattern, isLiteral, ignoresCase }: PatternOptions): RegExp {
  const source = isLiteral ? pattern.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&') : pattern;
  const modes = ignoresCase ? 'gmi' : 'gm';
  const invalid = (message: string, hint: string) =>
    new ToolError('invalid-argument', shownText(message), { hint });
  // JavaScript would accept it with another meaning, and find nothing.
  if (!isLiteral && /\[:[a-z]+:\]/.test(source)) {
    throw invalid('classes such as [:digit:] are not supported', 'write \\d, \\w, \\s or [a-z]');
  }
  try {
    // The mode `u` refuses needless escapes such as `\-`, so it is used only where it matters.
    return new RegExp(source, /\\p\{|\\u\{|\P{ASCII}/iu.test(source) ? `${modes}u` : modes);
  } catch (error) {
    throw invalid(errorMessage(error), 'with --fixed-strings the pattern is plain text');
  }
}

const CALL = new Script('work()');
const context = createContext({ work: undefined });

/**
 * Calls `match` for each item. A pattern that backtracks for hours can be ended only by V8 itself,
 * so `match` must not depend on running to its end.
 * @param nameOf names an item for the error
 * @throws ToolError if the time is exceeded
 */
export function matchAll<Item, Result>(
  items: readonly Item[],
  match: (item: Item) => Result,
  nameOf: (item: Item) => string,
): Result[] {
  const results: Result[] = [];
  const before = process.cpuUsage();
  context.work = (): void => {
    while (results.length < items.length) results.push(match(items[results.length] as Item));
  };
  try {
    while (results.length < items.length) {
      // The timer measures wall time, which also passes on a busy machine.
      const { user, system } = process.cpuUsage(before);
      if (user + system > 1000 * MAX_MATCH_MILLIS) throw tooSlow(items[results.length] as Item);
      runUntilTimeout();
    }
    return results;
  } finally {
    context.work = undefined;
  }

  function tooSlow(item: Item): ToolError {
    return new ToolError('invalid-argument', `the pattern takes too long at ${nameOf(item)}`, {
      hint: 'avoid nested repetitions such as (a+)+, and a leading .*',
    });
  }
}

function runUntilTimeout(): void {
  try {
    CALL.runInContext(context, { timeout: 1.1 * MAX_MATCH_MILLIS });
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
  }
}
