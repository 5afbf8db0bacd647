/** Reads the texts in which etcd logs requests and durations. */

import { DAY, MINUTE } from '../../../../base/period.js';
import { DEFAULT_REGISTRY_PREFIX, directoryOf } from '../../../decoding/object-key.js';
import { commonDirectory, type ShapeKey } from './tally.js';

/** From these sizes on, a request can take 100 ms by itself, or make others wait. */
export const HEAVY_RESPONSE_BYTES = 1_000_000;
const HEAVY_RESPONSE_KEYS = 5000;
const HEAVY_WRITE_BYTES = 500_000;
const MAX_PREFIX_CHARACTERS = 200;
/** Single keys are grouped by this many of their first directories. */
const GROUPING_DIRECTORIES = /^\/?(?:[^/]*\/){0,2}/;

/** OpenShift has a prefix of its own. */
export const REGISTRY_PREFIXES = [DEFAULT_REGISTRY_PREFIX, '/kubernetes.io/'];

const KEY_RANGE = /key:"([^"\\]*(?:\\.[^"\\]*)*)"(?: +range_end:"([^"\\]*(?:\\.[^"\\]*)*)")?/;
const DURATION = /^(?:(\d+)h)?(?:(\d+)m(?!s))?([\d.]+)(s|ms|[µμu]s|ns)?$/;
const UNIT_MILLIS: Readonly<Record<string, number>> = { s: 1000, ms: 1, ns: 1e-6 };
/** A longer duration comes from a garbled line. */
const MAX_MILLIS = DAY;

/**
 * Parses one of Go's durations into ms; 0 if it is missing or cut off. `parseGoDuration` is exact,
 * but too slow for millions of lines.
 */
export function millisIn(text = ''): number {
  let millis = text.endsWith('ms') ? Number(text.slice(0, -2)) : undefined;
  if (millis === undefined) {
    const [, hours = 0, minutes = 0, amount, unit] = DURATION.exec(text) ?? [];
    if (unit === undefined) return 0;
    const wholeMinutes = Number(hours) * 60 + Number(minutes);
    millis = wholeMinutes * MINUTE + Number(amount) * (UNIT_MILLIS[unit] ?? 1e-3);
  }
  return millis > 0 && millis < MAX_MILLIS ? millis : 0;
}

export function shapeOfRead(request: string, bytes: number, keys: number): ShapeKey {
  const range = KEY_RANGE.exec(request);
  const key = range?.[1] ?? '';
  const end = range?.[2];
  if (end === undefined) {
    return { operation: 'get', prefix: prefixOfKey(key), isPaginated: false, isHeavy: false };
  }
  return {
    operation: request.includes(' count_only:true') ? 'count' : 'list',
    prefix: prefixOfRange(key, end),
    isPaginated: request.includes(' limit:'),
    isHeavy: bytes >= HEAVY_RESPONSE_BYTES || keys >= HEAVY_RESPONSE_KEYS,
  };
}

export function shapeOfWrite(request: string, bytes: number): ShapeKey {
  const prefix = prefixOfKey(KEY_RANGE.exec(request)?.[1] ?? '');
  return { operation: 'write', prefix, isPaginated: false, isHeavy: bytes >= HEAVY_WRITE_BYTES };
}

/** Returns the shape of an entry that can delete any number of keys, and otherwise undefined. */
export function shapeOfDeletion(entry: string): ShapeKey | undefined {
  const heavy = { isPaginated: false, isHeavy: true };
  if (/lease_revoke: ?[<{]/.test(entry) && !entry.includes('key:"')) {
    return { operation: 'revoke', prefix: undefined, ...heavy };
  }
  const at = entry.indexOf('delete_range:');
  const [, key = '', end] = (at >= 0 && KEY_RANGE.exec(entry.slice(at))) || [];
  if (end === undefined) return undefined;
  return { operation: 'delete', prefix: prefixOfRange(key, end), ...heavy };
}

function prefixOfKey(whole: string): string {
  const key = whole.slice(0, MAX_PREFIX_CHARACTERS);
  const directories = GROUPING_DIRECTORIES.exec(key)?.[0] ?? '';
  // Custom resources and services are stored one directory deeper.
  if (!directories.includes('.') && !directories.endsWith('/services/')) return directories;
  for (const registry of REGISTRY_PREFIXES) {
    const directory = directoryOf(key, registry);
    if (directory !== undefined) return `${registry}${directory}/`;
  }
  return directories;
}

/** The later pages of a list begin at other keys, but their end still tells the prefix. */
export function prefixOfRange(key: string, end: string): string {
  const last = end.length - 1;
  const isPrefixEnd =
    key.charCodeAt(last) + 1 === end.charCodeAt(last) && key.slice(0, last) === end.slice(0, last);
  const prefix = isPrefixEnd ? key.slice(0, end.length) : commonDirectory(key, end);
  return prefix.slice(0, MAX_PREFIX_CHARACTERS);
}
