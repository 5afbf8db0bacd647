import type { Fs } from '../../../base/platform/files/fs.js';
import { requireNoLostEntries } from '../../../storage/wal/lost-entries.js';
import { newestSnapshot, readWal, WAL_BEGINNING } from '../../../storage/wal/reader.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { attempt } from './examine-database.js';

/*
 * Asks the server's own code what it would do with a damaged log at its start: cut off a torn write
 * and run, or refuse because entries are lost. So the tools and the server never disagree about
 * that.
 */

/** The part of a log that a start of etcdkit reads. It cuts off what follows, as a torn write. */
export interface StartedLog {
  readonly firstFile: string;
  readonly lastFile: string;
  /** Where the last record ends in the last file. */
  readonly endOffset: number;
  readonly lastIndex: number;
  readonly commit: number;
}

/**
 * Reads a log by the rules of the server's start, without keeping the entries' data.
 * @param writer the program that wrote the log
 * @returns the server's error if it would refuse the log
 */
export function startOfLog(
  fs: Fs,
  directory: string,
  writer?: 'etcd' | 'etcdkit',
): Promise<StartedLog | Error> {
  return attempt(async () => {
    const start = (await newestSnapshot(fs, directory)) ?? WAL_BEGINNING;
    const contents = await readWal(fs, directory, start, { dataAfter: Number.POSITIVE_INFINITY });
    if (contents.metadata.length === 0) throw new WalError('undecodable', 'wal: no metadata');
    await requireNoLostEntries(fs, directory, contents, writer);
    const { segments, offset: endOffset, lastIndex } = contents.tail;
    const [firstFile = '', lastFile = ''] = [segments[0]?.name, segments.at(-1)?.name];
    return { firstFile, lastFile, endOffset, lastIndex, commit: contents.hardState?.commit ?? 0 };
  });
}
