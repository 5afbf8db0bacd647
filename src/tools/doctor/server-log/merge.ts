/** Merges the sections of one member by time, and drops the lines that several copies have. */

import type { Account } from './account.js';
import { isRotated } from './file-names.js';
import { MAX_DISORDER_MILLIS } from './log-time.js';
import type { LogRecord } from './record.js';
import { fingerprintOf, type Section } from './section.js';

/** Each section that is being read has one block in memory. */
const MAX_OPEN_SECTIONS = 256;
/** Copies advance together, so a line's duplicate comes soon after it. */
const MAX_REMEMBERED_LINES = 5000;

interface Cursor {
  readonly section: Section;
  readonly rest: Iterator<LogRecord>;
  record: LogRecord;
  /** Never decreases, so that the lines of a section keep their order. */
  time: number;
}

export function* merged(sections: readonly Section[], account: Account): Generator<LogRecord> {
  const ordered = sections.toSorted(
    (a, b) => startOf(a) - startOf(b) || (a.lastTime ?? 0) - (b.lastTime ?? 0),
  );
  const waiting = ordered.reverse();
  const open: Cursor[] = [];
  const duplicates = new Duplicates();
  let lastEnd = Number.NEGATIVE_INFINITY;
  for (;;) {
    const cursor = earliest(open);
    const next = waiting.at(-1);
    const nextStart = next === undefined ? Number.POSITIVE_INFINITY : startOf(next);
    if (next !== undefined && (cursor === undefined || nextStart < cursor.time)) {
      waiting.pop();
      if (open.length < MAX_OPEN_SECTIONS) open.push(cursorAt(next));
      else
        account.addUnread(
          next.stream.source,
          `more than ${MAX_OPEN_SECTIONS} pieces of the log overlap`,
        );
      continue;
    }
    if (cursor === undefined) return;
    const isAlone =
      open.length === 1 &&
      Math.min(nextStart - cursor.time, cursor.time - lastEnd) > MAX_DISORDER_MILLIS;
    if (isAlone || duplicates.isNew(cursor)) yield cursor.record;
    if (!advance(cursor)) {
      open.splice(open.indexOf(cursor), 1);
      lastEnd = cursor.time;
    }
  }
}

/** A start that fails at once logs no time. Only the name of its file says whether it is the last. */
function startOf({ firstTime, stream }: Section): number {
  return firstTime ?? (isRotated(stream.source) ? 0 : Number.MAX_SAFE_INTEGER);
}

function cursorAt(section: Section): Cursor {
  const rest = section.records();
  return { section, rest, record: rest.next().value, time: startOf(section) };
}

function advance(cursor: Cursor): boolean {
  const next = cursor.rest.next();
  if (next.done) return false;
  cursor.record = next.value;
  cursor.time = Math.max(cursor.time, next.value.time ?? 0);
  return true;
}

function earliest(cursors: readonly Cursor[]): Cursor | undefined {
  let found = cursors[0];
  for (const cursor of cursors) if (found !== undefined && cursor.time < found.time) found = cursor;
  return found;
}

/**
 * Drops the lines that overlapping copies of a log repeat. A line that occurs twice in one section
 * was logged twice, and both are kept.
 */
class Duplicates {
  #recent = new Map<string, Map<Section, number>>();
  #older = new Map<string, Map<Section, number>>();
  #recentSince = 0;

  isNew({ record, section, time }: Cursor): boolean {
    const age = time - this.#recentSince;
    if (age > MAX_DISORDER_MILLIS || this.#recent.size >= MAX_REMEMBERED_LINES) {
      this.#older = age > 2 * MAX_DISORDER_MILLIS ? new Map() : this.#recent;
      this.#recent = new Map();
      this.#recentSince = time;
    }
    const fingerprint = fingerprintOf(record);
    const counts =
      this.#recent.get(fingerprint) ?? this.#older.get(fingerprint) ?? new Map<Section, number>();
    const passed = Math.max(0, ...counts.values());
    const count = (counts.get(section) ?? 0) + 1;
    this.#recent.set(fingerprint, counts.set(section, count));
    return count > passed;
  }
}
