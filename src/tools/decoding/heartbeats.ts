import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainValue,
} from '../../base/plain-value.js';
import { valueAt } from './object-fields.js';

/*
 * Recognizes heartbeats, the writes that programs repeat every few seconds to show that they are
 * alive, so that `history` can hide them. There is no list of such programs. A heartbeat is
 * recognized by its effect: it moves times and positions forward, and changes nothing else.
 * Patroni, for example, keeps noting how far each member has come in PostgreSQL's log.
 */

/** Smaller numbers are not taken for a Unix time or a position in a log. */
const MIN_POSITION = 1_000_000;
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d/;
const MAX_DEPTH = 10;

type Value = PlainValue | undefined;

/**
 * What a change has moved forward:
 * - `clocks`: only times, and large numbers that no person would type.
 * - `counters`: also other numbers. A step from 3 to 4 may be a heartbeat, or a changed setting.
 */
type Progress = 'clocks' | 'counters';

/**
 * Compares two versions of a value, and says what has moved forward in it. Returns undefined if
 * they differ in anything but rising times and numbers, so that the change is no heartbeat. Equal
 * values count as `clocks`.
 */
export function progressOf(before: Value, after: Value, depth = 0): Progress | undefined {
  if (isSameValue(before, after)) return 'clocks';
  const pairs = depth < MAX_DEPTH ? membersOf(before, after) : undefined;
  if (pairs === undefined) return progressOfScalar(before, after);
  let progress: Progress = 'clocks';
  for (const [old, current] of pairs) {
    const inner = progressOf(old, current, depth + 1);
    if (inner === undefined) return undefined;
    if (inner === 'counters') progress = inner;
  }
  return progress;
}

/**
 * Pairs the members of two objects or lists, or returns undefined if they cannot be paired. Two
 * strings that hold JSON, as plain values and annotations often do, are parsed and returned as one
 * pair.
 */
function membersOf(before: Value, after: Value): [Value, Value][] | undefined {
  if (isPlainObject(before) && isPlainObject(after)) {
    const names = Object.keys({ ...before, ...after });
    return names.map((name) => [valueAt(before, name), valueAt(after, name)]);
  }
  if (isPlainList(before) && isPlainList(after) && before.length === after.length)
    return before.map((item, index) => [item, after[index]]);
  const [old, current] = [before, after].map((text) => {
    const json = typeof text === 'string' && text.startsWith('{') ? readJson(text) : undefined;
    return json?.fault === undefined ? json?.value : undefined;
  });
  return old && current && !isSameValue(old, current) ? [[old, current]] : undefined;
}

function progressOfScalar(before: Value, after: Value): Progress | undefined {
  if (typeof before === 'object' || typeof after === 'object') return undefined;
  const [old, current] = [String(before).trim(), String(after).trim()];
  if (TIME.test(old) && TIME.test(current))
    return Date.parse(current) >= Date.parse(old) ? 'clocks' : undefined;
  const areNumbers = [old, current].every((text) => /^\d+(\.\d+)?$/.test(text));
  if (!areNumbers || Number(current) < Number(old)) return undefined;
  // A large round number, such as 2000000 or 4 MiB, is more likely a limit that a person has set.
  const isRound = [1000, 1024].some((unit) => Number(current) % unit === 0);
  return Number(old) >= MIN_POSITION && !isRound ? 'clocks' : 'counters';
}
