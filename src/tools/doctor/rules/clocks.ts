import { listText } from '../../../base/list-text.js';
import { durationText } from '../../../base/period.js';
import type { ClockOffset, Facts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import type { Rule } from '../verdict.js';

/**
 * Tolerated clock difference, in milliseconds. etcd warns at one second, but the servers' times are
 * known here only with a resolution of one second.
 */
const TOLERANCE_MILLIS = 2000;

/** Reports a clock that differs from the majority. It can be a member's clock or this machine's. */
export const clocks: Rule = (facts) => {
  const known = clocksOf(facts);
  const agreeing = (offset: ClockOffset) =>
    known.filter((other) => distance(offset, other.offset) <= TOLERANCE_MILLIS);
  const right = known.toSorted((a, b) => agreeing(b.offset).length - agreeing(a.offset).length)[0];
  if (right === undefined) return [];
  const wrong = known.filter(({ offset }) => distance(offset, right.offset) > TOLERANCE_MILLIS);
  return wrong.map(({ name, offset }) => {
    const millis = middle(offset) - middle(right.offset);
    const direction = millis > 0 ? 'ahead' : 'behind';
    return {
      id: 'clock-differs',
      title: `The clock of ${name} is ${durationText(Math.abs(millis))} ${direction}`,
      evidence: [
        `compared with ${listText(agreeing(right.offset).map((each) => each.name))}`,
        'certificates and tokens can be refused, and times in logs are misleading',
      ],
      next: [
        {
          text: `Synchronize the clock of ${name} with NTP. Run this on that machine`,
          command: 'timedatectl set-ntp false && timedatectl set-ntp true',
        },
      ],
    };
  });
};

/**
 * Lists the clocks. This machine comes first, so its clock counts as correct if there is only one
 * other clock.
 */
function clocksOf(facts: Facts): { readonly name: string; readonly offset: ClockOffset }[] {
  const servers = answering(facts).flatMap((server) => {
    return server.clock === undefined
      ? []
      : [{ name: serverName(facts, server), offset: server.clock }];
  });
  return [{ name: 'this machine', offset: { min: 0, max: 0 } }, ...servers];
}

/** Returns the least difference that two clocks can have, given the bounds of their offsets. */
function distance(one: ClockOffset, other: ClockOffset): number {
  return Math.max(one.min - other.max, other.min - one.max, 0);
}

function middle({ min, max }: ClockOffset): number {
  return (min + max) / 2;
}
