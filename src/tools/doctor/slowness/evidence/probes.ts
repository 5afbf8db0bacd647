/** Interprets the times of the doctor's own requests. */

import type { ServerFacts } from '../../facts.js';
import { sum } from '../../series/numbers.js';

/** etcd calls a request slow from this duration on. */
export const SLOW_MILLIS = 100;
/** Slow probes count if they add up to half of the time for which the doctor probes. */
const LASTING_MILLIS = 1500;
/** One or two slow reads are only a busy moment if they take less than this together. */
const STALL_MILLIS = 2000;
const MIN_PAUSES = 3;

/** Returns the durations of the probes that waited for the process itself, if that kept happening. */
export function pausesOf(server: ServerFacts | undefined): readonly number[] {
  const pauses = lastingDelays(server, server?.probes?.localMillis);
  return pauses.length >= MIN_PAUSES ? pauses : [];
}

/** Returns the durations of the doctor's slow linearizable reads, if they took most of its time. */
export function slowReadsOf(server: ServerFacts | undefined): readonly number[] {
  const reads = lastingDelays(server, server?.probes?.linearizableMillis);
  return reads.length >= MIN_PAUSES || sum(reads) >= STALL_MILLIS ? reads : [];
}

function lastingDelays(server: ServerFacts | undefined, times: readonly number[] = []): number[] {
  // The fastest answer shows how far the doctor is from the member, which is not the member's fault.
  const distance = Math.min(...(server?.probes?.localMillis ?? []));
  const slow = times.filter((millis) => millis - distance >= SLOW_MILLIS);
  return sum(slow.map((millis) => millis - distance)) >= LASTING_MILLIS ? slow : [];
}
