/** Turns a stream of etcd's lines oldest first, and gives each line a time. */

import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { HALF_YEAR_MILLIS, parseSyslogTime } from './log-time.js';
import type { ParsedRecord } from './parsed-record.js';
import { RecordList } from './record-list.js';
import type { SectionStore, StreamFacts } from './section.js';
import { SectionCutter } from './section-cutter.js';

/** So many steps from one time to another decide in which direction a stream runs. */
const DECIDING_STEPS = 200;
/** Threads that log at once do so in any order, so only longer steps can show a lack of order. */
const LONG_STEP_MILLIS = 100;
const MIN_CONTRARY_STEPS = 10;

export class Stream implements StreamFacts {
  readonly source: string;
  readonly origin: string | undefined;
  hasOwnLines = false;
  isIdentified = false;
  hasYear = false;
  isRefused = false;
  readonly #store: SectionStore;
  readonly #cutter: SectionCutter;
  /** The lines so far, unless the stream is known to run forwards. */
  #held: RecordList | undefined;
  readonly #steps = { forwards: 0, backwards: 0 };
  readonly #longSteps = { forwards: 0, backwards: 0 };
  #firstHeldTime: number | undefined;
  #lastHeldTime: number | undefined;
  #lastTime: number | undefined;
  /** The last line with both etcd's time and the journal's, which lacks the year and the zone. */
  #calibration: ParsedRecord | undefined;

  constructor(source: string, origin: string | undefined, store: SectionStore) {
    this.source = source;
    this.origin = origin;
    this.#store = store;
    this.#held = new RecordList(store.spool);
    this.#cutter = new SectionCutter(this, store);
  }

  add(record: ParsedRecord): void {
    if (this.#held === undefined) {
      this.#pass(record);
    } else {
      this.#held.add(record);
      this.#countStep(record);
      if (this.#steps.forwards - this.#steps.backwards >= DECIDING_STEPS) this.#release(this.#held);
    }
    this.#store.latestTime = this.#lastTime ?? this.#lastHeldTime ?? 0;
  }

  end(): void {
    if (this.#held !== undefined) this.#release(this.#held);
    this.#cutter.end();
  }

  #countStep(record: ParsedRecord): void {
    if (record.time !== undefined && !this.hasYear) {
      this.hasYear = true;
      this.#firstHeldTime = undefined;
      this.#lastHeldTime = undefined;
    }
    const time = this.#timeOf(record);
    const isRounded =
      record.hasRoundedTime && Math.abs((time ?? 0) - (this.#lastHeldTime ?? 0)) < 1000;
    if (time === undefined || isRounded) return;
    const step = time - (this.#lastHeldTime ?? time);
    const direction = step > 0 ? 'forwards' : 'backwards';
    if (step !== 0) this.#steps[direction]++;
    if (Math.abs(step) >= LONG_STEP_MILLIS) this.#longSteps[direction]++;
    this.#firstHeldTime ??= time;
    this.#lastHeldTime = time;
  }

  #release(held: RecordList): void {
    this.#held = undefined;
    held.end();
    const { forwards, backwards } = this.#steps;
    const isReversed = backwards > forwards;
    const contrary = this.#longSteps[isReversed ? 'forwards' : 'backwards'];
    if (
      contrary >= MIN_CONTRARY_STEPS &&
      2 * Math.min(forwards, backwards) > Math.max(forwards, backwards)
    ) {
      this.#cutter.refuse('its lines are out of order; export them sorted by time');
    }
    this.#lastTime = isReversed ? this.#lastHeldTime : this.#firstHeldTime;
    for (const record of isReversed ? held.backwards() : held.forwards()) this.#pass(record);
  }

  #pass(record: ParsedRecord): void {
    record.time = this.#timeOf(record) ?? this.#lastTime;
    this.#lastTime = record.time;
    if (!this.isRefused) this.#cutter.add(record);
  }

  #timeOf(record: ParsedRecord): number | undefined {
    const { time, syslogTime } = record;
    if (syslogTime === undefined) return time;
    if (time !== undefined) {
      this.#calibration = record;
      return time;
    }
    const { time: known, syslogTime: knownAsWritten = '' } = this.#calibration ?? {};
    if (known === undefined) return parseSyslogTime(syslogTime, nodeClock.wallMillis());
    const [from, to] = [knownAsWritten, syslogTime].map((text) =>
      parseSyslogTime(text, known + HALF_YEAR_MILLIS),
    );
    return from === undefined || to === undefined ? undefined : known + (to - from);
  }
}
