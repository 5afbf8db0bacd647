import { isError } from '../errors.js';
import { parseGoFlags } from '../go-flags.js';
import { type Flags, standsAlone } from './declaration.js';
import { FlagSet, type NamedFlag } from './flag-set.js';

/** Flags that follow the rules of Go's `flag` package, as those of the server do. */
export class GoFlagSet<Declared extends Flags> extends FlagSet<Declared> {
  override set(named: NamedFlag, text: string): void {
    if (named.flag.valueType !== undefined) super.set(named, text);
    else withShortReason(() => super.set(named, text));
  }

  /**
   * Sets the flags of a command line, and returns the arguments after them.
   * @throws GoFlagError, GoHelpRequested
   */
  parse(argv: readonly string[]): string[] {
    return parseGoFlags((word) => {
      const named = this.find(word) ?? this.findShort(word);
      if (named === undefined) return undefined;
      return { takesNoValue: standsAlone(named.flag), set: (text) => this.set(named, text) };
    }, argv);
  }
}

/**
 * Go's `flag` package replaces the messages of the number parsers by `parse error`, except for
 * values out of range.
 */
export function withShortReason<Value>(read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    const range = 'value out of range';
    const isRange = isError(error) && error.message.endsWith(range);
    throw new Error(isRange ? range : 'parse error', { cause: error });
  }
}
