import { readGoInteger } from '../go-numbers.js';

/** The value of a scalar. Whole numbers below 1e21 are bigints. */
export type ScalarValue = null | boolean | number | bigint | string;

/** The constants of YAML 1.1 that Go supports (go-yaml v2, resolve.go). */
const WORDS = new Map<string, ScalarValue>([
  ...words(true, 'y Y yes Yes YES true True TRUE on On ON'),
  ...words(false, 'n N no No NO false False FALSE off Off OFF'),
  ...words(null, '~ null Null NULL'),
  ['', null],
  ...words(Number.NaN, '.nan .NaN .NAN'),
  ...words(Number.POSITIVE_INFINITY, '.inf .Inf .INF +.inf +.Inf +.INF'),
  ...words(Number.NEGATIVE_INFINITY, '-.inf -.Inf -.INF'),
]);

function words(value: ScalarValue, list: string): [string, ScalarValue][] {
  return list.split(' ').map((word) => [word, value]);
}

const FLOAT = /^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/;
const LOWEST_INTEGER = -(2n ** 63n);
const HIGHEST_INTEGER = 2n ** 64n - 1n;

/**
 * Returns the value of an unquoted scalar. Numbers may contain underscores and Go's prefixes, and a
 * leading 0 means octal. Values such as `1:30` and dates are text.
 */
export function resolveScalar(text: string): ScalarValue {
  const word = WORDS.get(text);
  if (word !== undefined) return word;
  if (!/^[-+.\d]/.test(text)) return text;
  const digits = text.startsWith('.') ? text : text.replaceAll('_', '');
  const integer = readGoInteger(digits, true);
  if (integer !== undefined && integer >= LOWEST_INTEGER && integer <= HIGHEST_INTEGER) {
    return integer;
  }
  const float = FLOAT.test(digits) ? Number(digits) : Number.NaN;
  if (!Number.isFinite(float)) return text;
  return Number.isInteger(float) && Math.abs(float) < 1e21 ? BigInt(float) : float;
}

const CORE_TAG = 'tag:yaml.org,2002:';

/**
 * Returns the value of a tagged scalar.
 * @throws Error if the text does not fit the tag
 */
export function resolveTagged(tag: string, text: string): ScalarValue {
  const type = tag.startsWith(CORE_TAG) ? tag.slice(CORE_TAG.length) : '';
  const value = resolveScalar(text);
  const fits: Readonly<Record<string, boolean>> = {
    bool: typeof value === 'boolean',
    null: value === null,
    int: typeof value === 'bigint',
    float: typeof value === 'bigint' || typeof value === 'number',
  };
  if (type === 'binary') return Buffer.from(text, 'base64').toString();
  if (fits[type] === undefined) return text;
  if (!fits[type]) throw new Error(`cannot decode \`${text}\` as a !!${type}`);
  return value;
}
