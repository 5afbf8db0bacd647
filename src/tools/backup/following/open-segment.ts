import type { Period } from '../../../base/period.js';
import { leaseRow } from '../segments/lease-rows.js';
import type { Position } from '../segments/segment.js';
import { hashRow, SegmentBuffer, type TimeRecord } from '../segments/segment-content.js';
import type { RevisionPart } from './history-watch.js';

/**
 * Each period whose changes have no exact times becomes a mark, which is a file in the store. A
 * segment gets at most this many; further periods are joined with the last one.
 */
const MAX_UNTIMED = 4;

/**
 * The segment that the backup follower is collecting in memory: the rows of the changes, each
 * preceded by its time and its lease where these are new.
 */
export class OpenSegment {
  readonly start: Position;
  /** The history up to `start` includes all changes made until this time. */
  readonly startMillis: number;
  readonly buffer = new SegmentBuffer();
  readonly #knownLeases = new Set<bigint>();
  #end: Position;
  #untilMillis: number;
  #time: Omit<TimeRecord, 'kind'> | undefined;
  #isComplete = true;
  #isBehind = false;
  /** The periods in which nobody saw when the cluster changed. */
  readonly untimed: Period[] = [];

  constructor(start: Position, startMillis: number) {
    this.start = start;
    this.startMillis = startMillis;
    this.#end = start;
    this.#untilMillis = startMillis;
  }

  /** The position of the last collected change. Its revision is complete only if `isComplete`. */
  get end(): Position {
    return this.#end;
  }

  get untilMillis(): number {
    return this.#untilMillis;
  }

  /** Whether some changes from before the start of the watch have not been received yet. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  get isEmpty(): boolean {
    return this.#end.revision === this.start.revision;
  }

  /** Whether the segment ends with a whole revision. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /**
   * @param ttls the TTLs of the leases in `part`, in seconds
   * @param isBehind whether the cluster already had a later revision when the watch began
   */
  add(
    { revision, rows, leases, isComplete }: RevisionPart,
    time: Omit<TimeRecord, 'kind'>,
    ttls: ReadonlyMap<bigint, number>,
    isBehind: boolean,
  ): void {
    if (time.millis !== this.#time?.millis || time.sinceMillis !== this.#time.sinceMillis) {
      this.buffer.addTime(time);
      this.#time = time;
      this.addUntimed({ fromMillis: time.sinceMillis, untilMillis: time.millis });
    }
    for (const id of leases) {
      if (this.#knownLeases.has(id)) continue;
      this.#knownLeases.add(id);
      this.buffer.addRow('lease', leaseRow(id, ttls.get(id)));
    }
    let hash = revision > this.#end.revision ? undefined : this.#end.hash;
    for (const row of rows) {
      this.buffer.addRow('key', row);
      hash = hashRow(row, hash);
    }
    this.#end = { revision, hash };
    this.#isComplete = isComplete;
    this.#isBehind = isBehind;
    if (!isBehind) this.#untilMillis = time.millis;
  }

  addUntimed(period: Period | undefined): void {
    if (period === undefined || period.untilMillis <= period.fromMillis) return;
    const isSeparate =
      this.untimed.length < MAX_UNTIMED &&
      period.fromMillis > (this.untimed.at(-1)?.untilMillis ?? 0);
    const { fromMillis, untilMillis } = (isSeparate ? undefined : this.untimed.pop()) ?? period;
    this.untimed.push({
      fromMillis: Math.min(fromMillis, period.fromMillis),
      untilMillis: Math.max(untilMillis, period.untilMillis),
    });
  }

  /** Records that nothing else changed until `untilMillis`. */
  confirm(untilMillis: number): void {
    this.#untilMillis = untilMillis;
  }
}
