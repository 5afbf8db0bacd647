import { setTimeout as sleep } from 'node:timers/promises';
import { PATIENCE_MILLIS } from './patience.js';

const POLL_MILLIS = { least: 10, most: 200 };
/** A pause is up to this many times as long as a check, and this many times shorter than the wait. */
const PAUSE_FACTOR = 20;

/** Throw this in a condition to stop waiting. */
export class GaveUp extends Error {}

/** Waits until a condition holds. A condition that rejects is checked again. */
export async function until(
  what: string,
  holds: () => Promise<boolean> | boolean,
  patienceMillis = PATIENCE_MILLIS,
): Promise<void> {
  const start = performance.now();
  let last: unknown;
  for (;;) {
    const checkStart = performance.now();
    try {
      if (await holds()) break;
      last = undefined;
    } catch (error) {
      if (error instanceof GaveUp) throw error;
      last = error;
    }
    const now = performance.now();
    if (now - start > patienceMillis) {
      throw new Error(`waited in vain until ${what}${last === undefined ? '' : `: ${last}`}`);
    }
    await sleep(pauseAfter(now - checkStart, now - start));
  }
  // Show the waits that would fail on a machine half as fast, before they do.
  const waited = Math.round(performance.now() - start);
  if (waited > patienceMillis / 2) {
    console.warn(`close to its timeout: waited ${waited} of ${patienceMillis} ms until ${what}`);
  }
}

/**
 * A check that asks a server is repeated less often the longer the wait lasts, so that it leaves
 * the processors to other tests. A cheap check, which may look for a passing state, stays frequent.
 */
function pauseAfter(checkMillis: number, waitedMillis: number): number {
  const wanted = Math.min(checkMillis * PAUSE_FACTOR, waitedMillis / PAUSE_FACTOR);
  return Math.max(POLL_MILLIS.least, Math.min(wanted, POLL_MILLIS.most));
}
