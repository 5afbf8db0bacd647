/** Interprets the times of the doctor's own requests. */

import type { ServerFacts } from '../../facts.js';
import { median, sum } from '../../series/numbers.js';
import { either } from '../../series/signals.js';
import { Span } from '../../series/span.js';
import { sampleOf } from './tracks.js';

/** etcd calls a request slow from this duration on. */
export const SLOW_MILLIS = 100;
/** Slow probes count if they add up to half of the time for which the doctor probes. */
const LASTING_MILLIS = 1500;
/** One or two slow reads are only a busy moment if they take less than this together. */
const STALL_MILLIS = 2000;
const MIN_PAUSES = 3;
/** etcd's alerts judge the 99th percentile of requests, and fire if 1% of them fail. */
export const NOTABLE_SHARE = 0.01;
/** Fewer slow requests while the doctor watches are one busy moment. */
const MIN_SLOW_REQUESTS = 10;

/** Returns the durations of the probes that waited for the process itself, if that kept happening. */
export function pausesOf(server: ServerFacts | undefined): readonly number[] {
  const pauses = lastingDelays(server?.probes?.localMillis, distanceOf(server));
  return pauses.length >= MIN_PAUSES ? pauses : [];
}

/** Returns the durations of the doctor's slow linearizable reads, if they took most of its time. */
export function slowReadsOf(server: ServerFacts | undefined): readonly number[] {
  // If every answer is slow, only the member's own count tells a slow member from a distant one.
  const distance = countsSlowRequests(server) ? 0 : distanceOf(server);
  const reads = lastingDelays(server?.probes?.linearizableMillis, distance);
  return reads.length >= MIN_PAUSES || sum(reads) >= STALL_MILLIS ? reads : [];
}

/** Returns how long a linearizable read takes, or NaN if none was answered. */
export function usualReadMillis(server: ServerFacts | undefined): number {
  const probed = server?.probes?.linearizableMillis ?? [];
  return probed.length > 0 ? median(probed) : (server?.readMillis ?? Number.NaN);
}

/** The fastest answer shows how far the doctor may be from the member, which is not its fault. */
function distanceOf(server: ServerFacts | undefined): number {
  return Math.min(...(server?.probes?.localMillis ?? []));
}

function countsSlowRequests(server: ServerFacts | undefined): boolean {
  if (server?.metrics === undefined) return false;
  const now = new Span(sampleOf(server.metrics), 0, 1);
  const requests = either(now.increase('reads'), 0) + either(now.increase('writes'), 0);
  return now.increase('slowRequests') >= Math.max(MIN_SLOW_REQUESTS, NOTABLE_SHARE * requests);
}

function lastingDelays(times: readonly number[] = [], distance = 0): number[] {
  const slow = times.filter((millis) => millis - distance >= SLOW_MILLIS);
  return sum(slow.map((millis) => millis - distance)) >= LASTING_MILLIS ? slow : [];
}
