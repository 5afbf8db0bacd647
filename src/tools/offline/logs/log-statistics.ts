import { join } from 'node:path';
import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { readRecords } from '../../../storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import { listSegments } from '../../../storage/wal/segments.js';
import { prefixOf } from '../keys/disk-usage.js';
import { decodeEntryContent } from './decode-entry.js';
import { writtenKeys } from './written-keys.js';

/** Maximum number of prefixes. Writes to further prefixes are counted under the empty prefix. */
const MAX_PREFIXES = 100_000;

export interface Writes {
  puts: number;
  deletes: number;
  /** Total length of the keys and values. */
  bytes: number;
}

export interface LogStatistics {
  readonly entries: number;
  readonly total: Readonly<Writes>;
  /** The prefixes, sorted by bytes written, largest first. */
  readonly prefixes: readonly (readonly [prefix: string, writes: Readonly<Writes>])[];
  /**
   * Writes per second since the first file of the log was completed. The rate is computed from the
   * files' timestamps, because etcd's entries have no timestamps. Undefined if the log has only one
   * file, or if the timestamps are unknown.
   */
  readonly perSecond: number | undefined;
}

export interface StatisticsOptions {
  readonly depth: number;
  readonly separator: string;
}

/**
 * Sums up the writes in a log per key prefix. Prefixes are Latin-1 strings.
 * @throws WalError, ErrnoException
 */
export async function logStatistics(
  fs: Fs,
  walDirectory: string,
  { depth, separator }: StatisticsOptions,
): Promise<LogStatistics> {
  const segments = await listSegments(fs, walDirectory, silentLogger);
  const [first] = segments;
  const groups = new Map<string, Writes>();
  const total = noWrites();
  let entries = 0;
  let writesInFirst = 0;
  await readRecords(fs, walDirectory, segments, ({ type, data }, { segment }) => {
    if (type !== RecordType.Entry) return;
    entries += 1;
    const content = decodeEntryContent(decodeLogEntry(data));
    if (content.kind !== 'request') return;
    for (const { isDelete, key, value } of writtenKeys(content.request)) {
      const wanted = prefixOf(key.toString('latin1'), separator, depth);
      const prefix = groups.has(wanted) || groups.size < MAX_PREFIXES ? wanted : '';
      const group = groups.get(prefix) ?? noWrites();
      groups.set(prefix, group);
      for (const writes of [group, total]) {
        writes[isDelete ? 'deletes' : 'puts'] += 1;
        writes.bytes += key.length + value.length;
      }
      if (segment.name === first?.name) writesInFirst += 1;
    }
  });
  const seconds = await secondsBetween(fs, walDirectory, first?.name, segments.at(-1)?.name);
  const later = total.puts + total.deletes - writesInFirst;
  return {
    entries,
    total,
    prefixes: [...groups].sort(([, a], [, b]) => b.bytes - a.bytes),
    perSecond: seconds > 0 ? later / seconds : undefined,
  };
}

function noWrites(): Writes {
  return { puts: 0, deletes: 0, bytes: 0 };
}

/** Returns the difference between the change times of two files in seconds, or 0 if unknown. */
async function secondsBetween(fs: Fs, directory: string, first = '', last = ''): Promise<number> {
  const [from, to] = await Promise.all(
    [first, last].map((name) => fs.changedMillis?.(join(directory, name))),
  );
  return from === undefined || to === undefined ? 0 : (to - from) / 1000;
}
