import type { Period } from '../period.js';
import type { RevisionPart } from './history-watch.js';
import { leaseRow } from './lease-rows.js';
import type { Position } from './segment.js';
import { hashRow, SegmentBuffer, type TimeRecord } from './segment-content.js';

/** The segment that is being collected. */
export class OpenSegment {
  readonly start: Position;
  readonly buffer = new SegmentBuffer();
  readonly #knownLeases = new Set<bigint>();
  #end: Position;
  #untilMillis: number;
  #time: Omit<TimeRecord, 'kind'> | undefined;
  #isComplete = true;
  #isBehind = false;
  /** The period in which nobody saw when the cluster changed. */
  untimed: Period | undefined;

  /** @param untilMillis the history up to `start` includes all changes made until this time */
  constructor(start: Position, untilMillis: number) {
    this.start = start;
    this.#end = start;
    this.#untilMillis = untilMillis;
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
    const { fromMillis, untilMillis } = this.untimed ?? period;
    this.untimed = {
      fromMillis: Math.min(fromMillis, period.fromMillis),
      untilMillis: Math.max(untilMillis, period.untilMillis),
    };
  }

  /** Records that nothing else changed until `untilMillis`. */
  confirm(untilMillis: number): void {
    this.#untilMillis = untilMillis;
  }
}
