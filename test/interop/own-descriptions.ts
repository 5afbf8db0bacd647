import type { Outcome } from './command-runner.js';

/** Stands for the description of a command or a flag. */
export const DESCRIPTION = 'Description';

/** A flag with its type, then its description, then its default. */
const FLAG = /^( +(?:-\w, )?--[a-z-]+(?: \w+)? {2,})\S.*?( \(default .*\))?$/gm;
/** A command in a list, then its description, then the hint that follows a group. */
const COMMAND = /^( {2}(?!etcdctl )[a-z][a-z-]* +)\S.*?(\. Use `.*)?$/gm;
const TEXT_BEFORE_USAGE = /^[\s\S]+?(?=\n\nUsage:\n)/;

/**
 * Replaces the descriptions in help pages and completions, which etcdkit words in its own way.
 * Names, types, defaults, usage lines and the layout stay, and so does the lack of a description.
 */
export function withoutDescriptions(outcome: Outcome): Outcome {
  return {
    ...outcome,
    stdout: masked(outcome.stdout.replace(TEXT_BEFORE_USAGE, DESCRIPTION)),
    stderr: masked(outcome.stderr),
  };
}

function masked(text: string): string {
  const isCompletion = /\n:\d+\n$/.test(text);
  if (isCompletion) return text.replace(/\t.+/g, `\t${DESCRIPTION}`);
  return text.replace(/^(?:Usage:|The following options ).*\n[\s\S]*/m, (page) =>
    page.replace(FLAG, `$1${DESCRIPTION}$2`).replace(COMMAND, `$1${DESCRIPTION}$2`),
  );
}
