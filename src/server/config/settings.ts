import type { Flag, FlagKindValues, SecretFlag } from '../../base/flags/declaration.js';
import type { NamedFlag } from '../../base/flags/flag-set.js';
import { GoFlagSet } from '../../base/flags/go-flag-set.js';
import type { MemberUrl } from '../../protocol/net/address.js';
import { parseUrlList } from '../../protocol/net/urls.js';
import { SERVER_FLAGS, type ServerFlags } from './flag-table.js';
import { RETIRED_FLAGS } from './retired-flags.js';

/** The names of the server's flags of a kind. A secret flag is of no kind. */
export type FlagName<Kind = unknown> = {
  [Name in keyof ServerFlags]: ServerFlags[Name] extends SecretFlag
    ? unknown extends Kind
      ? Name
      : never
    : ServerFlags[Name]['kind'] extends Kind
      ? Name
      : never;
}[keyof ServerFlags];

type FieldValues = Omit<FlagKindValues, 'uint'> & { readonly uint: number };

/** The values of the flags that declare a `field`, under that name. */
type Fields = {
  readonly [Name in keyof ServerFlags as NonNullable<
    ServerFlags[Name]['field']
  >]: FieldValues[ServerFlags[Name]['kind']];
};

/**
 * Returns whether a flag refuses an empty value. etcd's flags do not. For ours, a variable that is
 * not set would silently turn off backups, their encryption or the audit log.
 */
export function refusesEmpty({ mayBeEmpty, since, kind }: Flag): boolean {
  return (kind === 'string' || kind === 'strings') && !(mayBeEmpty ?? since !== undefined);
}

export const EMPTY_REFUSAL = 'it must not be empty; give it a value or leave it out';

/** The values of the server's flags, from the command line, variables or the configuration file. */
export class Settings extends GoFlagSet<ServerFlags> {
  constructor() {
    super({ ...SERVER_FLAGS, ...RETIRED_FLAGS });
  }

  override set(named: NamedFlag, text: string): void {
    if (text === '' && refusesEmpty(named.flag)) throw new Error(EMPTY_REFUSAL);
    super.set(named, text);
  }

  isSet(name: FlagName): boolean {
    return this.given.has(name);
  }

  number(name: FlagName<'uint'>): number {
    return Number(this.get(name));
  }

  /** Returns the URLs of a flag, sorted and without duplicates. */
  urls(name: FlagName<'string'>): MemberUrl[] {
    const text = this.get(name);
    return text === '' ? [] : parseUrlList(text);
  }

  fields(): Fields {
    const entries = Object.entries<Flag>(this.declared).flatMap(([name, { field, kind }]) => {
      const value = this.values[name];
      return field === undefined ? [] : [[field, kind === 'uint' ? Number(value) : value]];
    });
    return Object.fromEntries(entries);
  }
}
