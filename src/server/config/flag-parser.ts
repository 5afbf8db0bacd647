import { parseGoFlags } from '../../base/go-flags.js';
import { EMPTY_REFUSAL, type FlagSpec, refusesEmpty } from './flag-spec.js';
import { defaultFlagValue, type FlagValue, parseFlagValue } from './flag-values.js';

/** The values of all flags, and which flags were set explicitly. */
export interface FlagSet {
  readonly specs: ReadonlyMap<string, FlagSpec>;
  readonly values: Map<string, FlagValue>;
  /** Names of the flags that the command line, a variable or the configuration file sets. */
  readonly explicit: Set<string>;
}

/** Creates a set in which all flags have their defaults. */
export function newFlagSet(specs: readonly FlagSpec[]): FlagSet {
  return {
    specs: new Map(specs.map((spec) => [spec.name, spec])),
    values: new Map(specs.map((spec) => [spec.name, defaultFlagValue(spec)])),
    explicit: new Set(),
  };
}

/**
 * Sets a flag from text.
 * @throws Error if the text is not a valid value
 */
export function setFlag(flags: FlagSet, spec: FlagSpec, text: string): void {
  if (text === '' && refusesEmpty(spec)) throw new Error(EMPTY_REFUSAL);
  const current = flags.values.get(spec.name) ?? '';
  flags.values.set(spec.name, parseFlagValue(spec, text, current));
  flags.explicit.add(spec.name);
}

/**
 * Parses a command line like Go's flag package and returns the arguments after the flags.
 * @throws GoFlagError, GoHelpRequested
 */
export function parseCommandLine(flags: FlagSet, argv: readonly string[]): string[] {
  return parseGoFlags((name) => {
    const spec = flags.specs.get(name);
    if (spec === undefined) return undefined;
    const takesNoValue = spec.kind === 'bool' || spec.kind === 'ignored';
    return { takesNoValue, set: (text) => setFlag(flags, spec, text) };
  }, argv);
}
