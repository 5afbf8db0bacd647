import type { BooleanFlag, OptionFlag } from '@oclif/core/interfaces';

/** The Go names of the flag value types. Help pages show these names, except for boolean flags. */
export type FlagKind = 'bool' | 'string' | 'int' | 'uint' | 'duration' | 'strings';

/** The JavaScript type for each kind of flag. Durations are in milliseconds. */
export interface FlagKindValues {
  bool: boolean;
  string: string;
  int: number;
  uint: bigint;
  duration: number;
  strings: string[];
}

/**
 * The declaration of a flag: an oclif flag, so that the manifest and other oclif tools can read it,
 * with the extra fields that our own parser needs. oclif's parser cannot follow pflag's rules.
 */
export type Flag<Kind extends FlagKind = FlagKind> = OclifFlag & {
  readonly kind: Kind;
  readonly defaultText: string;
};

// oclif's FlagInput accepts exactly this union.
type OclifFlag = BooleanFlag<boolean> | OptionFlag<string>;

/** The flags of a command, keyed by long name. */
export type Flags = Readonly<Record<string, Flag>>;

/** The values of a set of flags after parsing. */
export type FlagValues<Declared extends Flags> = {
  readonly [Name in keyof Declared]: Declared[Name] extends Flag<infer Kind>
    ? FlagKindValues[Kind]
    : never;
};

/** Optional settings of a flag. */
export interface FlagExtras {
  /** One-letter name, without the dash. */
  readonly short?: string;
  /**
   * Whether a parent command declares the flag. Help pages list such flags under "Global Flags".
   */
  readonly inherited?: boolean;
  readonly hidden?: boolean;
  /** The possible values, for shell completion; the parser does not check them. */
  readonly values?: readonly string[];
}

/** Help group of the flags that a parent command declares. */
export const INHERITED_GROUP = 'GLOBAL';

/** Declares a boolean flag. It is off by default, unless `defaultOn` is set. */
export function boolFlag(
  description: string,
  extras: FlagExtras & { defaultOn?: boolean } = {},
): Flag<'bool'> {
  const defaultText = extras.defaultOn === true ? 'true' : 'false';
  const flag = {
    kind: 'bool',
    type: 'boolean',
    allowNo: false,
    defaultText,
    description,
    input: [],
    parse: keepInput,
  };
  return complete(flag, extras);
}

/** Declares a flag with a value. `defaultText` is written as on a command line. */
export function valueFlag<Kind extends Exclude<FlagKind, 'bool'>>(
  kind: Kind,
  defaultText: string,
  description: string,
  extras: FlagExtras = {},
): Flag<Kind> {
  const flag = {
    kind,
    type: 'option',
    multiple: kind === 'strings',
    helpValue: kind,
    default: defaultText,
    defaultText,
    description,
    input: [],
    parse: keepInput,
  };
  return complete(flag, extras);
}

const keepInput = async (input: unknown): Promise<unknown> => input;

/** Adds the optional properties to a new flag in place, to avoid copying each of the many flags. */
function complete<Kind extends FlagKind>(
  flag: Record<string, unknown>,
  extras: FlagExtras,
): Flag<Kind> {
  if (extras.short !== undefined) flag.char = extras.short;
  if (extras.inherited === true) flag.helpGroup = INHERITED_GROUP;
  if (extras.hidden === true) flag.hidden = true;
  if (extras.values !== undefined) flag.options = extras.values;
  // oclif reads only these properties, although its types require more.
  return flag as unknown as Flag<Kind>;
}
