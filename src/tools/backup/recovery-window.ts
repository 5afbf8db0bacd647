import { DAY, totalMillis, without } from './period.js';
import { type Chain, completeMillis, lastMillis } from './segments/chain.js';

/** Two backups that are further apart than a window and this much point to a wrong clock. */
const LEAP_MILLIS = 30 * DAY;
/** If there are more such leaps, backups are just made rarely. */
const MAX_LEAPS = 3;

/**
 * Returns the backups that are needed for all states of a period, including the one that has its
 * first state. The period ends with the newest state, so a pause in backups does not empty it.
 * Neither does a wrong clock: of two ways to measure it, the one that needs more backups counts.
 * @param chains the sound backups of one cluster, in the order in which they were made
 */
export function chainsWithin(
  chains: readonly Chain[],
  windowMillis: number,
  nowMillis: number,
): readonly Chain[] {
  // Changes that cannot be read do not fill the window. They stay, because they may be repaired.
  const readable = chains.map((chain) => chain.restorable ?? chain);
  const firsts = [chains, readable].map((each) => firstWithin(each, windowMillis, nowMillis));
  return chains.slice(Math.min(...firsts));
}

/** Returns the longest window of a follower that still includes one of its backups, or 0. */
export function followedWindow(chains: readonly Chain[], nowMillis: number): number {
  const given = [...new Set(chains.map(({ windowMillis }) => windowMillis))];
  const current = given.filter(
    (millis) =>
      millis > 0 &&
      chainsWithin(chains, millis, nowMillis).some(({ windowMillis }) => windowMillis === millis),
  );
  return Math.max(0, ...current);
}

function firstWithin(chains: readonly Chain[], windowMillis: number, nowMillis: number): number {
  const newest = chains.at(-1);
  if (newest === undefined) return 0;
  const endMillis = Math.min(nowMillis, lastMillis(newest));
  return Math.min(
    firstByDate(chains, endMillis - windowMillis, endMillis),
    firstBySteps(chains, windowMillis),
  );
}

/** Goes by the dates of the backups, except those after the period. */
function firstByDate(chains: readonly Chain[], fromMillis: number, endMillis: number): number {
  const at = chains.findIndex(
    (chain) => lastMillis(chain) > fromMillis && completeMillis(chain.manifest) <= endMillis,
  );
  const first = chains[at];
  if (first === undefined) return chains.length - 1;
  return completeMillis(first.manifest) > fromMillis ? Math.max(0, at - 1) : at;
}

/** Adds up the time from each backup to the next, except where the clock may have jumped. */
function firstBySteps(chains: readonly Chain[], windowMillis: number): number {
  let [passed, leaps] = [0, 0];
  for (let at = chains.length - 1; at > 0; at--) {
    const [chain, next] = [chains[at] as Chain, chains[at + 1]];
    const fromMillis = completeMillis(chain.manifest);
    const untilMillis = next === undefined ? lastMillis(chain) : completeMillis(next.manifest);
    const step = totalMillis(without({ fromMillis, untilMillis }, chain.untimed));
    if (step <= windowMillis + LEAP_MILLIS || ++leaps > MAX_LEAPS) passed += step;
    if (passed >= windowMillis) return at;
  }
  return 0;
}
