/**
 * Compiles and runs the regular expressions that users give to `grep` and to the search in the web
 * page of `ui`. A pattern such as `(a+)+$` can backtrack for hours, so matching has a limit of CPU
 * time.
 */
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
  /** Tells the user of an invalid pattern how to search for plain text. Default: as in `grep`. */
  readonly literalHint?: string | undefined;
}

/**
 * Returns a global expression whose `^` and `$` match at each line.
 * @throws ToolError
 */
export function compilePattern(options: PatternOptions): RegExp {
  const { pattern, isLiteral, ignoresCase, literalHint } = options;
  const source = isLiteral ? escapedText(pattern) : pattern;
  const modes = ignoresCase ? 'gmi' : 'gm';
  const invalid = (message: string, hint: string) =>
    new ToolError('invalid-argument', shownText(message), { hint });
  // JavaScript has no POSIX classes. It would read `[[:digit:]]` as a set of letters, and find
  // nothing.
  if (!isLiteral && /\[:[a-z]+:\]/.test(source)) {
    throw invalid('classes such as [:digit:] are not supported', 'write \\d, \\w, \\s or [a-z]');
  }
  try {
    // The mode `u` refuses needless escapes such as `\-`, so it is used only where it matters.
    return new RegExp(source, /\\p\{|\\u\{|\P{ASCII}/iu.test(source) ? `${modes}u` : modes);
  } catch (error) {
    throw invalid(
      errorMessage(error),
      literalHint ?? 'with --fixed-strings the pattern is plain text',
    );
  }
}

/** Returns the pattern that matches a plain text. */
export function escapedText(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}

const CALL = new Script('work()');
const context = createContext({ work: undefined });

/**
 * Calls `match` for each item, within the limit of CPU time. Only the timeout of a `vm` script can
 * interrupt a running regular expression. That may stop `match` at any point, and it may then be
 * called again for the same item, so it must have no side effects.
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
      // The script's timeout counts wall time, so on a busy machine it may stop a harmless pattern.
      // The work then goes on, unless it has really used up its CPU time.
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
