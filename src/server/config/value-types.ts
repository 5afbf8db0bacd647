import type { ValueType } from '../../base/flags/declaration.js';
import { parseGoInt, parseGoUint } from '../../base/flags/flag-values.js';
import { withShortReason } from '../../base/flags/go-flag-set.js';
import { quoteGo } from '../../base/go-format.js';
import { parseUrlList } from '../../protocol/net/urls.js';
import { parseFeatureGates } from './feature-gates.js';

/** The entry in a list of origins that allows all origins. */
export const ANY_ORIGIN = '*';

export const MAX_UINT32 = 2n ** 32n - 1n;

/** etcd parses 32-bit flags with a type whose errors have the text of Go's strconv package. */
export const UINT32: ValueType<'uint'> = {
  kind: 'uint',
  read(text) {
    const value = parseGoUint(text, 0);
    if (value <= MAX_UINT32) return value;
    throw new Error(`strconv.ParseUint: parsing ${quoteGo(text)}: value out of range`);
  },
};

/** Like `uint`, but errors in the configuration file name it as Go does. */
export const UINT64: ValueType<'uint'> = {
  kind: 'uint',
  read: (text) => withShortReason(() => parseGoUint(text, 0)),
};

/** Unlike `int`, rounds a value beyond 2^53 instead of clamping it. */
export const INT64: ValueType<'int'> = {
  kind: 'int',
  read: (text) => withShortReason(() => Number(parseGoInt(text, 0))),
};

/** Comma-separated URLs, kept as text. An empty text keeps the earlier value. */
export const URLS: ValueType<'string'> = {
  kind: 'string',
  read(text) {
    if (text === '') return undefined;
    parseUrlList(text);
    return text;
  },
};

/** `*` or a list of URLs. An empty text keeps the earlier value. */
export const ORIGINS: ValueType<'strings'> = {
  kind: 'strings',
  read(text) {
    if (text === '') return undefined;
    return text === ANY_ORIGIN ? [ANY_ORIGIN] : parseUrlList(text).map((url) => url.text);
  },
};

/** Comma-separated list in the given order. */
export const LIST: ValueType<'strings'> = {
  kind: 'strings',
  read: (text) => (text === '' ? [] : text.split(',')),
};

/**
 * Comma-separated list, sorted and without duplicates. As in etcd, an empty text is a list with one
 * empty entry. An empty `--host-whitelist` therefore refuses all host names; to allow all host
 * names, omit the flag or use `*`.
 */
export const UNIQUE_LIST: ValueType<'strings'> = {
  kind: 'strings',
  read: (text) => [...new Set(text.split(','))].sort(),
};

/** `A=true,B=false`, kept as text. */
export const GATES: ValueType<'string'> = {
  kind: 'string',
  read(text) {
    parseFeatureGates(text);
    return text;
  },
};

/** Accepts any value, without effect. */
export const ANYTHING: ValueType<'bool'> = { kind: 'bool', read: () => false };

export function oneOf(...values: string[]): ValueType<'string'> {
  return {
    kind: 'string',
    values,
    read(text) {
      if (!values.includes(text)) throw new Error('invalid value');
      return text;
    },
  };
}

/** Comma-separated list of `values`. */
export function someOf(...values: string[]): ValueType<'strings'> {
  return {
    kind: 'strings',
    values,
    read(text) {
      const items = LIST.read(text);
      const wrong = items?.find((item) => !values.includes(item));
      if (wrong !== undefined) throw new Error(`invalid value ${quoteGo(wrong)}`);
      return items;
    },
  };
}
