import type { BooleanFlag, OptionFlag } from '@oclif/core/interfaces';
import type { Secret } from '../secret.js';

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

/** The value of a flag that declares `secret`. It is empty if the flag is not set. */
export type SecretText = Secret | '';

/** A type of values with its own syntax and error texts, such as a list of URLs. */
export interface ValueType<Kind extends FlagKind = FlagKind> {
  readonly kind: Kind;
  /** The possible values, if they are few. */
  readonly values?: readonly string[];
  /** Whether the lists of a repeated flag are joined. */
  readonly repeats?: boolean;
  /**
   * Parses a value, which replaces any earlier one. Returns undefined to keep the earlier value.
   * @throws Error with the reason
   */
  readonly read: (text: string) => FlagKindValues[Kind] | undefined;
}

/** Optional settings of a flag. */
export interface FlagExtras<Field extends string = string> {
  /** One-letter name, without the dash. */
  readonly short?: string;
  /** Further names. They work, but help pages and completion do not offer them. */
  readonly aliases?: readonly string[];
  /**
   * Whether a parent command declares the flag. Help pages list such flags under "Global Flags".
   */
  readonly inherited?: boolean;
  readonly hidden?: boolean;
  /** The possible values, for shell completion; the parser does not check them. */
  readonly values?: readonly string[];
  /**
   * Whether the value may be empty. By default it may in the commands of etcd's tools, and may not
   * in etcdkit's own commands. A flag that etcdkit adds to a command of etcd declares `false`.
   */
  readonly mayBeEmpty?: boolean;
  /** Whether the flag is a switch, without its value, at the end or before another flag. */
  readonly mayBeSwitch?: boolean;
  /**
   * What a second value causes. A flag that says what is saved or written, where or for whom,
   * declares `refuse`. By default the last value counts, but etcdkit's own flags for a text
   * without a default refuse too.
   */
  readonly ifRepeated?: 'refuse';
  /**
   * What is secret in the value: `all` of it, or the password in a `login` of the form
   * `NAME:PASSWORD`. {@link secretFlag} sets it, and `secret-flags.ts` masks by it.
   */
  readonly secret?: 'all' | 'login';
  /**
   * Server only: the first etcd release with this flag, or several releases if the flag was
   * back-ported. etcdkit's own flags have none, and refuse an empty text.
   */
  readonly since?: string;
  /**
   * Server only: the path in the configuration file, with dots between the levels; `false` if the
   * file cannot set the flag. Default: the name of the flag.
   */
  readonly yaml?: string | false;
  /** Server only: the field of the configuration that gets the value as it is. */
  readonly field?: Field;
}

/**
 * The declaration of a flag of a command or of the server: an oclif flag, so that the manifest and
 * other oclif tools can read it, with the extra fields that our own parsers need. oclif's parser
 * cannot follow Go's rules.
 */
export type Flag<Kind extends FlagKind = FlagKind, Field extends string = string> = OclifFlag &
  Pick<
    FlagExtras<Field>,
    'mayBeEmpty' | 'mayBeSwitch' | 'ifRepeated' | 'secret' | 'since' | 'yaml' | 'field'
  > & {
    readonly kind: Kind;
    readonly defaultText: string;
    /** Replaces the parser of `kind`. */
    readonly valueType?: ValueType | undefined;
  };

// oclif's FlagInput accepts exactly this union.
type OclifFlag = BooleanFlag<boolean> | OptionFlag<string>;

export type SecretFlag = Flag<'string', never> & Required<Pick<FlagExtras, 'secret'>>;

/** The flags of a command or of the server, keyed by long name. */
export type Flags = Readonly<Record<string, Flag>>;
export type NoFlags = Record<string, never>;

/** The values of a set of flags after parsing. */
export type FlagValues<Declared extends Flags> = {
  readonly [Name in keyof Declared]: Declared[Name] extends SecretFlag
    ? SecretText
    : FlagKindValues[Declared[Name]['kind']];
};

/** Help group of the flags that a parent command declares. */
export const INHERITED_GROUP = 'GLOBAL';

/** Declares a boolean flag. It is off by default, unless `defaultOn` is set. */
export function boolFlag<Field extends string = never>(
  description: string,
  extras: FlagExtras<Field> & { defaultOn?: boolean } = {},
): Flag<'bool', NoInfer<Field>> {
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
export function valueFlag<Kind extends Exclude<FlagKind, 'bool'>, Field extends string = never>(
  type: Kind | ValueType<Kind>,
  defaultText: string,
  description: string,
  extras: FlagExtras<Field> = {},
): Flag<Kind, NoInfer<Field>> {
  const kind = typeof type === 'string' ? type : type.kind;
  const flag = {
    kind,
    type: 'option',
    multiple: kind === 'strings',
    helpValue: extras.mayBeSwitch ? '' : kind,
    default: defaultText,
    defaultText,
    description,
    input: [],
    parse: keepInput,
  };
  if (typeof type === 'string') return complete(flag, extras);
  return complete({ ...flag, valueType: type, options: type.values }, extras);
}

/** Declares a flag for a password, a token or a login. The parser wraps its value in a `Secret`. */
export function secretFlag(
  secret: SecretFlag['secret'],
  description: string,
  extras: FlagExtras<never> = {},
): SecretFlag {
  return valueFlag('string', '', description, { ...extras, secret }) as SecretFlag;
}

const keepInput = async (input: unknown): Promise<unknown> => input;

/** Adds the optional properties to a new flag in place, to avoid copying each of the many flags. */
function complete<Kind extends FlagKind, Field extends string>(
  flag: Record<string, unknown>,
  extras: FlagExtras<Field>,
): Flag<Kind, Field> {
  if (extras.short !== undefined) flag.char = extras.short;
  if (extras.inherited === true) flag.helpGroup = INHERITED_GROUP;
  if (extras.hidden === true) flag.hidden = true;
  if (extras.values !== undefined) flag.options = extras.values;
  for (const name of [
    'aliases',
    'mayBeEmpty',
    'mayBeSwitch',
    'ifRepeated',
    'secret',
    'since',
    'yaml',
    'field',
  ] as const) {
    if (extras[name] !== undefined) flag[name] = extras[name];
  }
  // oclif reads only these properties, although its types require more.
  return flag as unknown as Flag<Kind, Field>;
}

/** Returns the name under which a flag is declared, given that name or an alias. */
export function declaredName(flags: Flags, word: string): string | undefined {
  if (Object.hasOwn(flags, word)) return word;
  return Object.keys(flags).find((name) => flags[name]?.aliases?.includes(word));
}

/** Returns whether a flag needs no value: `--prefix` needs none, `--rev` needs one. */
export function standsAlone(flag: Flag | undefined): boolean {
  return flag?.kind === 'bool';
}
