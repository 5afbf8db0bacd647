import { keyText } from '../../base/bytes.js';
import { parseGoDuration } from '../../base/go-format.js';
import { prefixEnd } from '../../base/key-range.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import { METHODS_BY_PATH } from '../../protocol/proto/services.js';
import { VITAL_METHODS } from '../services/checks.js';
import { spanOf } from './request-keys.js';

/** Readers of the values in a limits file. Each throws an Error that says what is expected. */

const MAX_WAIT_MILLIS = 10_000;
const NUMBER = /^\d+(_\d{3})*(\.\d+)?$/;
/** A thousand in some languages, and one in others. */
const AMBIGUOUS = /^[1-9]\d{0,2}\.\d{3}$/;
const SIZE = /^([\d_.]+) ?(?:([kKMG])(i?))?B?$/;

export function readRate(text: string): number {
  if (!NUMBER.test(text)) throw new Error('expected a number such as 1500 or 0.5');
  if (AMBIGUOUS.test(text)) throw new Error('write it without a separator of thousands');
  const value = Number(text.replaceAll('_', ''));
  if (value === 0) throw new Error('must be above 0; leave it out for no limit');
  return value;
}

export function readCount(text: string): number {
  if (!NUMBER.test(text) || text.includes('.')) {
    throw new Error('expected a whole number such as 1500');
  }
  return readRate(text);
}

export function readSize(text: string): number {
  const [, number, unit, binary] = SIZE.exec(text) ?? [];
  if (number === undefined) throw new Error('expected a size such as 500kB, 10MB or 1GiB');
  const power = unit === undefined ? 0 : 1 + 'KMG'.indexOf(unit.toUpperCase());
  return readRate(number) * (binary === 'i' ? 1024 : 1000) ** power;
}

export function readWait(text: string): number {
  const expected = `expected a duration from 0s to ${MAX_WAIT_MILLIS / 1000}s, such as 500ms`;
  let millis: number;
  try {
    millis = parseGoDuration(text) / 1e6;
  } catch (cause) {
    throw new Error(expected, { cause });
  }
  if (millis < 0 || millis > MAX_WAIT_MILLIS) throw new Error(expected);
  return millis;
}

export function readChoice<Choice extends string>(
  choices: readonly Choice[],
): (text: string) => Choice {
  return (text) => {
    const choice = choices.find((each) => each === text);
    if (choice === undefined) throw new Error(`expected one of ${choices.join(', ')}`);
    return choice;
  };
}

export function readName(text: string): string {
  if (/^[\w.-]{1,64}$/.test(text)) return text;
  throw new Error('expected up to 64 letters, digits, dots, dashes and underscores');
}

export function readPrefix(text: string): RangeBounds {
  if (text.endsWith('*')) throw new Error('a prefix has no wildcard; leave out the *');
  const prefix = Buffer.from(text);
  return { start: keyText(prefix), end: spanOf(prefix, prefixEnd(prefix)).end };
}

/** Returns the paths of the methods that `Put`, `KV/Put` or `/etcdserverpb.KV/Put` names. */
export function readMethod(text: string): string[] {
  const name = text.toLowerCase();
  const named = [...METHODS_BY_PATH.keys()].filter((path) => {
    const whole = path.toLowerCase();
    return whole === name || whole.endsWith(`/${name}`) || whole.endsWith(`.${name}`);
  });
  if (named.length === 0) throw new Error('expected a method such as Range, Put, Txn or Watch');
  const paths = named.filter((path) => !VITAL_METHODS.has(path));
  if (paths.length === 0) throw new Error('this method is never limited');
  return paths;
}
