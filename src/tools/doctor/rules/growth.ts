/**
 * Forecasts when a growing database will reach its quota. The sizes after the compactions in a
 * server log are the best measure, because between two compactions even a stable database grows.
 * A forecast is a note and no verdict: an import looks the same until it ends.
 */

import { humanizeBytes } from '../../../base/go-format.js';
import { durationText, HOUR } from '../../../base/period.js';
import type { Facts } from '../facts.js';
import { answering } from '../member-state.js';
import { increase, type MetricsWindow, total } from '../series/metrics.js';
import { sum } from '../series/numbers.js';
import type { LoggedMember } from '../slowness-facts.js';
import { dominantPrefix, writtenText } from '../write-facts.js';

/** Growth is steady if its rates in this many parts of a period differ by at most `MAX_SPREAD`. */
const PARTS = 3;
const MAX_SPREAD = 3;
/** If the whole log is not steady, its last compactions may be: an hour of Kubernetes, or half. */
const LATEST_COMPACTIONS = [Infinity, 13, 7];
/** A forecast from a log reaches at most this many times as far as the period that it rests on. */
const MAX_EXTRAPOLATION = 100;
/** How far a forecast from a few seconds reaches. etcd's own alert rule has the same limit. */
const LIVE_HORIZON_MILLIS = 4 * HOUR;
/** Keys that come and go leave a few over at the end of any sample. */
const MIN_ADDED_SHARE = 0.05;

const QUOTA_METRIC = 'etcd_server_quota_backend_bytes';
const USED_METRIC = 'etcd_mvcc_db_total_size_in_use_in_bytes';

type Sizes = LoggedMember['compactions'];

/** Returns at most one forecast, because all members store the same keys. */
export function growthNotes(facts: Facts): readonly string[] {
  const windows = answering(facts).flatMap(({ metrics }) => metrics ?? []);
  const presentQuota = total(windows[0]?.last ?? {}, QUOTA_METRIC);
  const logged = (facts.slowness?.members ?? []).flatMap(({ compactions, quotaBytes }) =>
    LATEST_COMPACTIONS.flatMap(
      (count) => loggedForecast(compactions.slice(-count), presentQuota ?? quotaBytes ?? 0) ?? [],
    ),
  );
  const [forecast] = [...logged, ...windows.flatMap((window) => liveForecast(window) ?? [])];
  return forecast === undefined ? [] : [[forecast, ...sourceTexts(facts)].join('; ')];
}

/** Only additional keys outlast a compaction. Without any, rewrites are what adds to the size. */
function sourceTexts({ recentWrites }: Facts): string[] {
  const added = sum((recentWrites?.prefixes ?? []).map(({ addedBytes }) => addedBytes));
  const hasNewKeys = added > MIN_ADDED_SHARE * (recentWrites?.bytes ?? 0);
  const source = hasNewKeys
    ? dominantPrefix(recentWrites, ({ addedBytes }) => addedBytes, added)
    : dominantPrefix(recentWrites, ({ bytes }) => bytes);
  if (source === undefined) return [];
  const newKeys = hasNewKeys
    ? `, and gained about ${humanizeBytes(source.addedBytes)} of new keys`
    : '';
  return [writtenText(recentWrites, source) + newKeys];
}

function loggedForecast(sizes: Sizes, quotaBytes: number): string | undefined {
  const [first, last] = [sizes[0], sizes.at(-1)];
  if (first === undefined || last === undefined || !isSteady(sizes)) return undefined;
  const periodMillis = last.atMillis - first.atMillis;
  const leftMillis = (quotaBytes - last.usedBytes) / bytesPerMilli(sizes);
  if (leftMillis <= 0 || leftMillis > MAX_EXTRAPOLATION * periodMillis) return undefined;
  const time = new Date(last.atMillis + leftMillis).toISOString().slice(0, 16).replace('T', ' ');
  return `despite compactions, the database grew steadily from ${humanizeBytes(first.usedBytes)} to ${humanizeBytes(last.usedBytes)} in ${durationText(periodMillis)}; at that rate it reaches its quota of ${humanizeBytes(quotaBytes)} about ${durationText(leftMillis)} later, around ${time} UTC`;
}

function isSteady(sizes: Sizes): boolean {
  const border = (part: number): number => Math.round((part * (sizes.length - 1)) / PARTS);
  const rates = Array.from({ length: PARTS }, (_, part) =>
    bytesPerMilli(sizes.slice(border(part), border(part + 1) + 1)),
  );
  const isStillGrowing = bytesPerMilli(sizes.slice(-PARTS - 1)) > 0;
  return (
    isStillGrowing &&
    Math.min(...rates) > 0 &&
    Math.max(...rates) <= MAX_SPREAD * Math.min(...rates)
  );
}

function bytesPerMilli(sizes: Sizes): number {
  const [first, last] = [sizes[0], sizes.at(-1)];
  if (first === undefined || last === undefined || last.atMillis <= first.atMillis) return 0;
  return (last.usedBytes - first.usedBytes) / (last.atMillis - first.atMillis);
}

function liveForecast(window: MetricsWindow): string | undefined {
  const wasCompacted = (total(window.last, 'etcd_debugging_mvcc_compact_revision') ?? 0) > 0;
  const newKeys = increase(window, 'etcd_debugging_mvcc_keys_total');
  const writes = increase(window, 'etcd_debugging_mvcc_current_revision');
  // The size follows the writes with a delay, so it can still grow after they have ended.
  if (writes <= 0) return undefined;
  const isMostlyRewrites = newKeys <= writes / 2;
  const grownBytes = increase(window, USED_METRIC);
  // The next compaction frees what rewrites have added.
  if (grownBytes <= 0 || (wasCompacted && isMostlyRewrites)) return undefined;
  const quotaBytes = total(window.last, QUOTA_METRIC) ?? 0;
  const perSecond = grownBytes / window.seconds;
  const leftMillis = (1000 * (quotaBytes - (total(window.last, USED_METRIC) ?? 0))) / perSecond;
  if (leftMillis <= 0 || leftMillis > LIVE_HORIZON_MILLIS) return undefined;
  return `the database grew by ${humanizeBytes(Math.round(perSecond))} a second during a sample of ${durationText(1000 * window.seconds)}; if that goes on, it reaches its quota of ${humanizeBytes(quotaBytes)} in about ${durationText(leftMillis)}`;
}
