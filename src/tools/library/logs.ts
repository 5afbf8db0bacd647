import { type OperationOptions, runStep } from '../../base/operation.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { LogReader } from '../../storage/offline/log-reader.js';
import { decodeEntryContent } from '../wal/decode-entry.js';
import { limitsOf, limitsOfHistory, logShortfalls } from '../wal/log-limits.js';
import { writtenKeys } from '../wal/written-keys.js';
import { exportedError } from './access.js';

/*
 * The function of the public API `etcdkit/tools` that reads a member's write-ahead log.
 */

export interface LogOptions extends OperationOptions {
  /** The first and the last index. Default: all entries. */
  readonly from?: number | undefined;
  readonly to?: number | undefined;
}

export interface LogEntry {
  readonly index: number;
  readonly term: number;
  /**
   * False if the log does not show that the entry was committed, or if its checksum could not be
   * verified.
   */
  readonly isCertain: boolean;
  /** The encoded request or change of members. */
  readonly data: Buffer;
  /** The requested puts and deletions. Of a transaction, those of both branches. */
  readonly writes: readonly LoggedWrite[];
}

interface LoggedWrite {
  readonly isDelete: boolean;
  readonly key: Buffer;
  /** The exclusive end of the keys; undefined if there is none. */
  readonly end: Buffer | undefined;
  readonly value: Buffer;
}

/**
 * Passes the entries of a write-ahead log to `onEntry`, in order, and waits for its promise.
 * @param location a data directory, a WAL directory, or a file of a log
 * @throws ShortfallError after the last readable entry, if some of the wanted ones are damaged or
 *   missing; ToolError; errors from `onEntry`
 */
export async function readLog(
  location: string,
  onEntry: (entry: LogEntry) => void | Promise<void>,
  options: LogOptions = {},
): Promise<void> {
  const { from, to, signal } = options;
  // An error from the caller's callback is passed on as it is, and not converted to a ToolError.
  let isInCallback = false;
  await runStep('reading the WAL', options, async (onProgress) => {
    const log = await LogReader.open(nodeFs, location, { onProgress });
    try {
      await log.entries(
        async (entry) => {
          signal?.throwIfAborted();
          const { index, term, status, isVerified } = entry;
          // The data is copied, because the reader overwrites its buffer with the next entries.
          const data = Buffer.from(entry.data);
          const content = decodeEntryContent({ ...entry, data });
          const written = content.kind === 'request' ? [...writtenKeys(content.request)] : [];
          const writes = written.map(({ isDelete, key, end, value }) => ({
            isDelete,
            key,
            end,
            value,
          }));
          isInCallback = true;
          await onEntry({
            index,
            term,
            isCertain: isVerified && status === 'committed',
            data,
            writes,
          });
          isInCallback = false;
        },
        { from, to },
      );
    } finally {
      await log.close();
    }
    const limits = limitsOfHistory(limitsOf(log, { from, to }), log.outline, { from, to });
    requireNoShortfall(logShortfalls(limits));
  }).catch((error: unknown) => {
    throw isInCallback ? error : exportedError(error, signal);
  });
}
