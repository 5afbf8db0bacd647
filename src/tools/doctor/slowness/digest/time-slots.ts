/** Keeps the tallies of all members over time. The longer the logs, the coarser it gets. */

import { groupedBy } from '../../../../base/maps.js';
import type { Period } from '../../series/runs.js';
import type { Tally } from '../../slowness-facts.js';
import { emptyTally, measureOf, merged } from './tally.js';

const SLOT_MILLIS = 5000;
/** A slot is notable if requests or heartbeats were late for a tenth of it. */
const NOTABLE_MILLIS = SLOT_MILLIS / 10;
const MAX_SLOTS = 4000;
/** Slots that are not notable are merged over this many times the width of the others. */
const QUIET_WIDTHS = 16;

interface MemberTally {
  readonly member: number;
  readonly tally: Tally;
  /** Fixed when slots are merged, so that many quiet ones do not add up to a notable one. */
  readonly isNotable?: boolean;
}

export type Slot = MemberTally & Period;

export function isNotable(slot: MemberTally): boolean {
  const { tally } = slot;
  return (
    slot.isNotable ??
    (Math.max(tally.slowMillis, measureOf(tally, 'heartbeatGap').total) >= NOTABLE_MILLIS ||
      measureOf(tally, 'fsync').count + measureOf(tally, 'lateReadIndex').count > 0 ||
      tally.shapes.some(({ isHeavy, operation }) => isHeavy && operation === 'list'))
  );
}

export class TimeSlots {
  #closed: MemberTally[] = [];
  /** The slot that each member is filling. */
  readonly #open = new Map<number, MemberTally & { readonly opened: number }>();
  #widthMillis = SLOT_MILLIS;

  get slots(): Slot[] {
    return [...this.#closed, ...this.#open.values()]
      .map((slot) => ({ ...slot, start: slot.tally.start, end: slot.tally.end }))
      .sort((a, b) => a.start - b.start);
  }

  /** Returns the tally for something that took `millis` and ended at `time`. */
  tallyAt(member: number, time: number, millis: number): Tally {
    let slot = this.#open.get(member);
    if (slot === undefined || Math.abs(time - slot.opened) >= SLOT_MILLIS) {
      if (slot !== undefined) this.#closed.push(slot);
      if (this.#closed.length > MAX_SLOTS) this.#coarsen();
      slot = { member, tally: emptyTally(time), opened: time };
      this.#open.set(member, slot);
    }
    const { tally } = slot;
    if (time - millis < tally.start) tally.start = time - millis;
    if (time > tally.end) tally.end = time;
    return tally;
  }

  #coarsen(): void {
    for (;;) {
      const groups = groupBy(this.#closed, (slot) => {
        const width = this.#widthMillis * (isNotable(slot) ? 1 : QUIET_WIDTHS);
        return `${slot.member} ${width} ${Math.floor(slot.tally.end / width)}`;
      });
      if (groups.length <= MAX_SLOTS / 2) {
        this.#closed = groups.map(mergedSlot);
        return;
      }
      this.#widthMillis *= 2;
    }
  }
}

function mergedSlot(slots: readonly [MemberTally, ...MemberTally[]]): MemberTally {
  const [first] = slots;
  if (slots.length === 1) return first;
  const tally = merged(slots.map((slot) => slot.tally));
  return { member: first.member, tally, isNotable: isNotable(first) };
}

/** Returns the groups of items with equal keys, in the order of their first items. */
export function groupBy<T>(items: readonly T[], keyOf: (item: T) => unknown): [T, ...T[]][] {
  return [...groupedBy(items, keyOf).values()];
}
