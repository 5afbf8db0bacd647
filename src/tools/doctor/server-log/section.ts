/** A *section* is consecutive lines of one member in one stream, in the order of time. */

import type { Spool } from '../../../base/platform/files/spool.js';
import type { Account } from './account.js';
import { type Identity, updateIdentity } from './identity.js';
import { inYearNear, MAX_DISORDER_MILLIS } from './log-time.js';
import type { ParsedRecord } from './parsed-record.js';
import { detached, type LogRecord } from './record.js';
import { RecordList } from './record-list.js';

const FINGERPRINT_CHARACTERS = 500;
/** A line is sought among this many around its time. */
const MAX_SEARCHED_RECORDS = 20_000;

/** What the streams of all files share. */
export interface SectionStore {
  readonly spool: Spool;
  readonly account: Account;
  /** Those that have ended. */
  readonly sections: Section[];
  /** If set, records go here at once, and are not stored. */
  readonly passOn: ((record: LogRecord, section: Section) => void) | undefined;
  /** The time of the line that was read last. */
  latestTime: number;
}

/** What a section knows of its stream. It is final when the stream has ended. */
export interface StreamFacts {
  readonly source: string;
  readonly origin: string | undefined;
  /** False if only a supervisor speaks in it. */
  readonly hasOwnLines: boolean;
  /** Whether it has a line that only etcd writes. */
  readonly isIdentified: boolean;
  /** False if its only times are those of syslog. */
  readonly hasYear: boolean;
  /** Set if its lines cannot be attributed or ordered. */
  isRefused: boolean;
}

export class Section {
  readonly stream: StreamFacts;
  readonly identity: Identity = {};
  firstTime: number | undefined;
  lastTime: number | undefined;
  length = 0;
  beginsWithStart = false;
  /** The first line that can be recognized in another copy of the log. */
  #landmark: { readonly time: number; readonly fingerprint: string } | undefined;
  #shiftMillis = 0;
  readonly #records: RecordList;
  readonly #passOn: SectionStore['passOn'];

  constructor(stream: StreamFacts, { spool, passOn }: SectionStore) {
    this.stream = stream;
    this.#records = new RecordList(spool);
    this.#passOn = passOn;
  }

  add(record: ParsedRecord): void {
    const { time } = record;
    this.length++;
    if (time !== undefined) {
      // A rounded time must not put this section ahead of the one that it continues.
      this.#cover(record.hasRoundedTime ? time + 999 : time, time);
      if (this.#landmark === undefined && hasReliableTime(record) && !record.isCut) {
        this.#landmark = { time, fingerprint: detached(fingerprintOf(record)) };
      }
    }
    if (this.#passOn === undefined) this.#records.add(record);
    else this.#passOn(record, this);
  }

  end(): void {
    this.#records.end();
  }

  /** Takes over the next run of the same member. */
  append(next: Section): void {
    this.#records.append(next.#records);
    this.#landmark ??= next.#landmark;
    this.length += next.length;
    for (const time of [next.firstTime, next.lastTime])
      if (time !== undefined) this.#cover(time, time);
    updateIdentity(this.identity, next.identity);
  }

  /** Syslog's times have no year. This chooses the one that is closest to a time in another log. */
  inferYearFrom(datedMillis: number): void {
    if (this.firstTime === undefined || this.lastTime === undefined) return;
    this.#shiftMillis = inYearNear(this.lastTime, datedMillis) - this.lastTime;
    this.firstTime += this.#shiftMillis;
    this.lastTime += this.#shiftMillis;
  }

  /** Whether another section begins with a line of this one, and so is a copy of the same log. */
  hasBeginningOf(other: Section): boolean {
    if (other.#landmark === undefined) return false;
    const { time, fingerprint } = other.#landmark;
    let searched = 0;
    for (const record of this.#records.forwards(time)) {
      if (record.time === time && fingerprintOf(record) === fingerprint) return true;
      const isPast = (record.time ?? 0) > time + MAX_DISORDER_MILLIS;
      if (isPast || ++searched > MAX_SEARCHED_RECORDS) break;
    }
    return false;
  }

  *records(): Generator<LogRecord> {
    for (const record of this.#records.forwards()) {
      if (record.time !== undefined) record.time += this.#shiftMillis;
      yield record;
    }
  }

  #cover(first: number, last: number): void {
    if (this.firstTime === undefined || first < this.firstTime) this.firstTime = first;
    if (this.lastTime === undefined || last > this.lastTime) this.lastTime = last;
  }
}

/** A panic or a supervisor's line has at best the time of its envelope, so its position counts. */
export function hasReliableTime({ format, program, syslogTime }: ParsedRecord): boolean {
  return format !== 'plain' || (program === 'etcd' && syslogTime !== undefined);
}

/** The same for a line in all copies of a log, although they may have its time in other zones. */
export function fingerprintOf({ format, time, text, message }: LogRecord): string {
  if (format !== 'zap') return text.slice(0, FINGERPRINT_CHARACTERS);
  const start = Math.max(text.indexOf(message), 0);
  return `${time} ${text.slice(start, start + FINGERPRINT_CHARACTERS)}`;
}
