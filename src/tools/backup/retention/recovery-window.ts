import { DAY, totalMillis, without } from '../../../base/period.js';
import { type Chain, completeMillis, lastMillis } from '../segments/chain.js';

/*
 * Finds the backups that are needed to restore every state of a window, such as the last 14 days.
 * Retention keeps these backups, and `backup verify --window` checks them. Removing too much cannot
 * be undone, so wherever a clock may have been wrong, this file errs towards more backups.
 */

/**
 * If the time between two consecutive backups exceeds the window by more than this, it is called a
 * leap, and is blamed on a wrong clock.
 */
const LEAP_MILLIS = 30 * DAY;
/**
 * Only this many leaps are blamed on the clock. If there are more, backups are probably just made
 * that rarely, and the further leaps count as time that has really passed.
 */
const MAX_LEAPS = 3;

/**
 * Returns the backups that are needed for all states of a window, including the backup that has its
 * first state.
 *
 * The window ends with the newest stored state, not now, so it does not become empty if backups
 * stop for a while. A wrong clock must not empty it either. So it is measured in two ways ({@link
 * firstByDate} and {@link firstBySteps}), and the way that needs more backups counts.
 * @param chains the sound backups of one cluster, in the order in which they were made
 */
export function chainsWithin(
  chains: readonly Chain[],
  windowMillis: number,
  nowMillis: number,
): readonly Chain[] {
  // Damaged or archived changes do not count towards the window, so it is also measured without
  // them. They are kept all the same, because they may be repaired.
  const readable = chains.map((chain) => chain.restorable ?? chain);
  const firsts = [chains, readable].map((each) => firstWithin(each, windowMillis, nowMillis));
  return chains.slice(Math.min(...firsts));
}

/**
 * A backup follower records its `--keep-within` beside each backup that it extends. Returns the
 * longest such window that is still in force, or 0. For example, a window of 14 days is in force as
 * long as a backup that records it is needed for the states of the last 14 days.
 */
export function recordedWindow(chains: readonly Chain[], nowMillis: number): number {
  const given = [...new Set(chains.map(({ windowMillis }) => windowMillis))];
  const current = given.filter(
    (millis) =>
      millis > 0 &&
      chainsWithin(chains, millis, nowMillis).some(({ windowMillis }) => windowMillis === millis),
  );
  return Math.max(0, ...current);
}

/** Returns the index of the oldest backup that the window needs. */
function firstWithin(chains: readonly Chain[], windowMillis: number, nowMillis: number): number {
  const newest = chains.at(-1);
  if (newest === undefined) return 0;
  const endMillis = Math.min(nowMillis, lastMillis(newest));
  return Math.min(
    firstByDate(chains, endMillis - windowMillis, endMillis),
    firstBySteps(chains, windowMillis),
  );
}

/**
 * Returns the index of the oldest backup that the window needs, going by the dates of the backups.
 * Backups that are dated after the end of the window are passed over.
 */
function firstByDate(chains: readonly Chain[], fromMillis: number, endMillis: number): number {
  const at = chains.findIndex(
    (chain) => lastMillis(chain) > fromMillis && completeMillis(chain.manifest) <= endMillis,
  );
  const first = chains[at];
  if (first === undefined) return chains.length - 1;
  return completeMillis(first.manifest) > fromMillis ? Math.max(0, at - 1) : at;
}

/**
 * Returns the index of the oldest backup that the window needs, going back from the newest backup
 * and adding up the time from each to the next until the window is full. Leaps, and periods whose
 * times nobody recorded, are not added, because the clock may have jumped there.
 */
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
