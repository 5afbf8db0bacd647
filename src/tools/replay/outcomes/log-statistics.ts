import { counted } from '../../../base/counted.js';
import type { FileTimes, Fs } from '../../../base/platform/files/fs.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import type { OutcomeKind } from '../../../storage/offline/outcome-kinds.js';
import { prefixOf } from '../../files/keys/disk-usage.js';
import { LargestKeys } from '../../files/keys/largest-keys.js';
import { decodeEntryContent } from '../../wal/decode-entry.js';
import { entryKindOf } from '../../wal/entry-search.js';
import { v2WriteOf } from '../../wal/v2-requests.js';
import { deletedKey, type WrittenKeys, withBranch, writtenKeys } from '../../wal/written-keys.js';
import type { MemberLog } from './member-log.js';

/*
 * The numbers behind `wal stat`: how many writes and bytes a log has for each key prefix, and how
 * fast they were written. `wal replay` uses that rate too.
 */

/** Maximum number of prefixes. Writes to further prefixes are counted under the empty prefix. */
const MAX_PREFIXES = 100_000;

/** The times of entries are known only to a second, so a shorter period gives no rate. */
const MIN_PERIOD_MILLIS = 2000;

export interface Writes {
  puts: number;
  deletes: number;
  /** Total length of the keys and values. */
  bytes: number;
}

export interface LogStatistics {
  readonly entries: number;
  /** Number of entries, by the kind with which `wal grep` finds them. */
  readonly kinds: Readonly<Record<string, number>>;
  /** Lines for the user about writes that may not be counted. */
  readonly notes: readonly string[];
  /** Number of requests to write keys, by their outcome. */
  readonly outcomes: Readonly<Partial<Record<OutcomeKind, number>>>;
  readonly total: Readonly<Writes>;
  /** By key: the most bytes that one key's figures may lack, because there were too many keys. */
  readonly uncountedBytes: number;
  /** The prefixes or keys, sorted by bytes written, largest first. */
  readonly prefixes: readonly (readonly [prefix: string, writes: Readonly<Writes>])[];
  /**
   * Writes per second, in `period` if that is given. Otherwise the rate since the first file was
   * completed is computed from the files' timestamps. Undefined if neither tells it.
   */
  readonly perSecond: number | undefined;
  /** Whether the rate rests on the files' timestamps. Not every copy of them can be recognized. */
  readonly isRateOfFiles: boolean;
}

interface Period {
  readonly from: number;
  readonly to: number;
  readonly startMillis: number;
  readonly endMillis: number;
}

export interface StatisticsOptions {
  /** With `key`, each key is counted by itself. Default: `prefix`. */
  readonly by?: 'prefix' | 'key';
  readonly depth: number;
  readonly separator: string;
  /** The first and the last entry whose times are known. */
  readonly period?: Period | undefined;
  /** Whether the files were just unpacked, so that their timestamps mean nothing. */
  readonly isUnpacked?: boolean;
  /** Whether to count only the writes that a replay sends: none of the v2 API or of a lease's end. */
  readonly isForReplay?: boolean;
}

/**
 * Sums up the writes in a log per key prefix, without those that are known not to have been made.
 * Prefixes are Latin-1 strings.
 * @throws WalError, ErrnoException
 */
export async function logStatistics(
  fs: Fs,
  log: MemberLog,
  { by, depth, separator, period: dated, isUnpacked, isForReplay = false }: StatisticsOptions,
): Promise<LogStatistics> {
  const isLongEnough =
    dated !== undefined && dated.endMillis - dated.startMillis >= MIN_PERIOD_MILLIS;
  const ofFiles = isUnpacked ? undefined : await periodOfFiles(fs, log);
  const period = isLongEnough ? dated : ofFiles;
  const groups = new Map<string, Writes>();
  const keys = new LargestKeys(noWrites, ({ bytes }) => bytes);
  const groupOf = (key: string): Writes => {
    if (by === 'key') return keys.of(key);
    const wanted = prefixOf(key, separator, depth);
    const prefix = groups.has(wanted) || groups.size < MAX_PREFIXES ? wanted : '';
    const group = groups.get(prefix) ?? noWrites();
    groups.set(prefix, group);
    return group;
  };
  const total = noWrites();
  let writesInPeriod = 0;
  const counts = await visitWrites(log, isForReplay, (entry, { isDelete, key, value }) => {
    for (const writes of [groupOf(key.toString('latin1')), total]) {
      writes[isDelete ? 'deletes' : 'puts'] += 1;
      writes.bytes += key.length + value.length;
    }
    if (period && entry.index > period.from && entry.index <= period.to) writesInPeriod += 1;
  });
  return {
    ...counts,
    total,
    uncountedBytes: keys.uncountedBytes,
    prefixes:
      by === 'key' ? keys.largestFirst() : [...groups].sort(([, a], [, b]) => b.bytes - a.bytes),
    isRateOfFiles: period !== undefined && !isLongEnough,
    perSecond: period && (1000 * writesInPeriod) / (period.endMillis - period.startMillis),
  };
}

/** Counts the entries, and passes on each write that was made or may have been. */
async function visitWrites(
  log: MemberLog,
  isForReplay: boolean,
  take: (entry: LogEntry, write: WrittenKeys) => void,
): Promise<Pick<LogStatistics, 'entries' | 'kinds' | 'outcomes' | 'notes'>> {
  const known = await log.outcomes();
  const leases = isForReplay ? undefined : await log.leaseEnds();
  const outcomes: Partial<Record<OutcomeKind, number>> = {};
  const kinds: Record<string, number> = {};
  let entries = 0;
  let unknownLeases = 0;
  const takeRequest = (entry: LogEntry): void => {
    const content = decodeEntryContent(entry);
    const name = entryKindOf(content);
    entries += 1;
    kinds[name] = (kinds[name] ?? 0) + 1;
    const v2Write = isForReplay ? undefined : v2WriteOf(content);
    const request = content.kind === 'request' ? content.request : undefined;
    if (v2Write === undefined && (request === undefined || writtenKeys(request).next().done))
      return;
    const { kind, changesKeys, succeeded } = known.of(entry);
    outcomes[kind] = (outcomes[kind] ?? 0) + 1;
    if (v2Write !== undefined) take(entry, v2Write);
    if (request === undefined || changesKeys === false) return;
    for (const write of writtenKeys(withBranch(request, succeeded))) take(entry, write);
  };
  const visit = (entry: LogEntry): Promise<void> | void => {
    takeRequest(entry);
    const logged = loggedRequestOf(entry);
    if (logged.kind !== 'leaseRevoke') return leases?.take(entry, logged);
    return leases?.of(entry, logged.request.ID).then(({ keys, isComplete }) => {
      if (!isComplete) unknownLeases += 1;
      for (const { key } of keys) take(entry, deletedKey(key));
      leases.take(entry, logged);
    });
  };
  await log.reader.entries(visit).finally(() => leases?.close());
  const uncounted = `${counted(unknownLeases, 'ended lease')} may have deleted keys that these files no longer name`;
  const notes = [...(leases?.notes ?? []), ...(unknownLeases > 0 ? [uncounted] : [])];
  return { entries, kinds, outcomes, notes };
}

function noWrites(): Writes {
  return { puts: 0, deletes: 0, bytes: 0 };
}

/** Returns the period from the end of the first file to the end of the last, by their timestamps. */
async function periodOfFiles(fs: Fs, { reader }: MemberLog): Promise<Period | undefined> {
  const { runs, segments, lastIndex: to } = reader.outline;
  const [first, second] = segments;
  if (first === undefined || second === undefined) return undefined;
  const [ofFirst, ofSecond, ofLast] = await Promise.all(
    [first, second, segments.at(-1) ?? second].map(({ path }) => fs.fileTimes?.(path)),
  );
  if (!ofFirst || !ofSecond || !ofLast || areTimesOfCopying(ofFirst, ofSecond)) return undefined;
  const [startMillis, endMillis] = [ofFirst.modifiedMillis, ofLast.modifiedMillis];
  if (endMillis - startMillis < MIN_PERIOD_MILLIS) return undefined;
  const from = runs.findLast(({ file }) => file.path === first.path)?.lastIndex ?? 0;
  return { from, to, startMillis, endMillis };
}

/**
 * A member creates a WAL file while it still writes the one before, whereas files are copied one
 * after the other. A copy that keeps its timestamps was modified before it was created.
 */
function areTimesOfCopying(first: FileTimes, second: FileTimes): boolean {
  const wasWrittenHere = first.createdMillis < first.modifiedMillis;
  const wereOpenTogether =
    second.createdMillis < first.modifiedMillis && first.createdMillis < second.modifiedMillis;
  return wasWrittenHere && !wereOpenTogether;
}
