import type { Flags } from '../../base/flags/declaration.js';
import { GoFlagSet } from '../../base/flags/go-flag-set.js';
import { GoFlagError, GoHelpRequested } from '../../base/go-flags.js';
import { HelpRequested } from '../exit.js';
import { type ParsedArguments, ParseError, parsedArguments } from './flag-set.js';

/**
 * Parses a command line when this program stands in for one of etcd's tools that use Go's `flag`
 * package, such as etcd-dump-logs. Flags then start with one dash or two, and must precede all
 * positionals. If a flag is repeated, the last value counts.
 * @throws ParseError with Go's message; HelpRequested
 */
export function parseGoArguments<Declared extends Flags>(
  flags: Declared,
  argv: readonly string[],
): ParsedArguments<Declared> {
  const set = new GoFlagSet(flags);
  try {
    return parsedArguments(set, set.parse(argv), undefined);
  } catch (error) {
    if (error instanceof GoHelpRequested) throw new HelpRequested();
    if (error instanceof GoFlagError) throw new ParseError(error.message, { cause: error });
    throw error;
  }
}
