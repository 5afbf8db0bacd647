/**
 * Finds the keys whose old revisions fill the database. There are two witnesses: the versions of
 * the current keys, which miss deleted ones, and the latest revisions, which may not be like those
 * before them.
 */

import { humanizeBytes } from '../../../base/go-format.js';
import type { Facts, RangeFacts } from '../facts.js';
import { dominantPrefix, type HotKey, type WrittenPrefix, writtenText } from '../write-facts.js';
import { dominantKey } from './hot-keys.js';

/** Keys and values of this part of the history may be most of it, because pages are half empty. */
const MAJOR_SHARE = 0.3;
const MAX_NAMED_PREFIXES = 3;

interface History {
  readonly historyBytes: number;
  /** Number of revisions since the last compaction. */
  readonly revisions: number;
}

export interface HistorySource {
  /** Such as `Rewrites of /a` or `Writes below /b/`. */
  readonly subject: string;
  readonly key?: HotKey | undefined;
  /** Set if the latest revisions have writes to it. */
  readonly written?: WrittenPrefix | undefined;
  /** Whether the latest revisions were taken to be like all since the compaction. */
  readonly isExtrapolated: boolean;
}

export function historySource(facts: Facts, history: History): HistorySource | undefined {
  const { recentWrites } = facts;
  const enough = MAJOR_SHARE * history.historyBytes;
  const [stored] = oldRanges(facts).filter(({ oldBytes = 0 }) => oldBytes >= enough);
  const fits = (name = '') => {
    const prefix = stored?.prefix ?? '';
    return name.startsWith(prefix) || prefix.startsWith(name);
  };
  const scale = Math.max(history.revisions / Math.max(recentWrites?.revisions ?? 0, 1), 1);
  const key = dominantKey(facts);
  if (key !== undefined && fits(key.key) && scale * key.bytes >= enough) {
    const isExtrapolated = stored === undefined && key.bytes < enough;
    return { subject: `Rewrites of ${key.key ?? 'one key'}`, key, isExtrapolated };
  }
  const written = dominantPrefix(recentWrites, oldBytesOf);
  if (written !== undefined && fits(written.prefix) && scale * oldBytesOf(written) >= enough) {
    const isExtrapolated = stored === undefined && oldBytesOf(written) < enough;
    return { subject: `Writes below ${written.prefix ?? 'one prefix'}`, written, isExtrapolated };
  }
  return (
    stored && { subject: `Writes below ${stored.prefix ?? 'one prefix'}`, isExtrapolated: false }
  );
}

/** Returns the size of the old revisions that one of the two witnesses has seen. */
export function seenHistoryBytes({ ranges = [], recentWrites }: Facts): number {
  return Math.max(
    ranges.reduce((sum, { oldBytes = 0 }) => sum + oldBytes, 0),
    (recentWrites?.prefixes ?? []).reduce((sum, each) => sum + oldBytesOf(each), 0),
  );
}

/** Describes the prefixes that have old revisions, by both witnesses, the largest first. */
export function historyTexts(facts: Facts): readonly string[] {
  const hotKeys = facts.recentWrites?.hotKeys ?? [];
  // A hot key has its own line.
  const isOneKey = ({ keys, bytes }: WrittenPrefix) =>
    keys === 1 && hotKeys.some((hot) => hot.bytes === bytes);
  const written = (facts.recentWrites?.prefixes ?? [])
    .filter((each) => oldBytesOf(each) > each.addedBytes && !isOneKey(each))
    .slice(0, MAX_NAMED_PREFIXES);
  return [
    ...oldRanges(facts).map(({ prefix = 'a prefix', oldBytes = 0 }) => ({
      bytes: oldBytes,
      text: `${prefix} has about ${humanizeBytes(oldBytes)} of old revisions, estimated from the versions of its keys`,
    })),
    ...written.map((each) => ({
      bytes: oldBytesOf(each),
      text: writtenText(facts.recentWrites, each),
    })),
  ]
    .sort((a, b) => b.bytes - a.bytes)
    .map(({ text }) => text);
}

/** Each rewrite leaves about its own size behind. */
function oldBytesOf({ bytes, addedBytes }: WrittenPrefix): number {
  return bytes - addedBytes;
}

/** Returns the ranges that have more history than current values, the most first. */
function oldRanges({ ranges = [] }: Facts): readonly RangeFacts[] {
  return ranges
    .filter(({ oldBytes = 0, bytes }) => oldBytes > bytes)
    .sort((a, b) => (b.oldBytes ?? 0) - (a.oldBytes ?? 0))
    .slice(0, MAX_NAMED_PREFIXES);
}
