import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { MemoryStorage } from '../../raft/memory-storage.js';
import type { ConfState, Entry } from '../../raft/types.js';
import { METADATA_OFFSET } from '../../storage/wal/frame.js';
import { requireNoLostEntries } from '../../storage/wal/lost-entries.js';
import {
  newestSnapshot,
  readWal,
  validSnapshots,
  WAL_BEGINNING,
  type WalStart,
} from '../../storage/wal/reader.js';
import {
  decodeWalIdentity,
  encodeWalIdentity,
  type WalIdentity,
} from '../../storage/wal/record-types.js';
import { repairWal } from '../../storage/wal/repair.js';
import { haveWal } from '../../storage/wal/segments.js';
import { WalError } from '../../storage/wal/wal-error.js';
import { type WalMetrics, WalWriter } from '../../storage/wal/writer.js';
import { LostEntriesError } from '../repair/lost-entries-error.js';

export interface LogOptions {
  readonly fs: Fs;
  readonly directory: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly unsafeNoFsync: boolean;
  /** Size at which a new segment file is started, in bytes. Default: etcd's segment size. */
  readonly segmentBytes?: number | undefined;
  readonly metrics?: WalMetrics | undefined;
}

/** The log of a member that has run before. */
export interface ExistingLog {
  readonly identity: WalIdentity;
  /** The newest valid snapshot. Replay starts after it. */
  readonly start: WalStart;
  /** Scans the whole log and returns the snapshots recorded in it, oldest first. */
  readonly snapshots: () => Promise<readonly WalStart[]>;
  /** The entries after `start`, committed or not. */
  readonly entries: readonly Entry[];
  /** Index of the last entry. */
  readonly lastIndex: number;
  /** The term in the last hard state; 0 if there is none. */
  readonly term: number;
  /** Returns the term of an entry from `start` on. */
  readonly termAt: (index: number) => number | undefined;
  /** Whether the first write, which holds the first members of the cluster, was completed. */
  readonly isBegun: boolean;
  /**
   * Creates the storage that Raft reads from.
   * @param confState the configuration stored in the backend
   */
  readonly storage: (confState: ConfState) => MemoryStorage;
  /** Cuts off a torn write, and opens the writer that appends to the log. Call it only once. */
  readonly resume: () => Promise<WalWriter>;
}

export function logExists({ fs, directory }: LogOptions): Promise<boolean> {
  return haveWal(fs, directory);
}

/** Creates the log of a new member. */
export function createLog(options: LogOptions, identity: WalIdentity): Promise<WalWriter> {
  const { fs, directory } = options;
  return WalWriter.create(fs, directory, encodeWalIdentity(identity), options);
}

/**
 * Reads the log of a member that has run before. Changes nothing on disk.
 * @throws LostEntriesError if the log is damaged; WalError if its files belong to several members
 */
export async function readLog(options: LogOptions): Promise<ExistingLog> {
  try {
    return await readIntactLog(options);
  } catch (error) {
    if (!(error instanceof WalError)) throw error;
    // Metadata elsewhere in a file are a record whose type is damaged.
    if (error.fault === 'metadata-conflict' && (error.offset ?? 0) <= METADATA_OFFSET) throw error;
    throw new LostEntriesError(error.message, { cause: error });
  }
}

async function readIntactLog(options: LogOptions): Promise<ExistingLog> {
  const { fs, directory, logger } = options;
  const start = (await newestSnapshot(fs, directory, { logger })) ?? WAL_BEGINNING;
  const contents = await readWal(fs, directory, start, { logger });
  if (contents.torn !== undefined && contents.metadata.length === 0) throw contents.torn;
  const identity = identityOf(directory, contents.metadata);
  await requireNoLostEntries(fs, directory, contents);
  return {
    identity,
    start,
    snapshots: () => validSnapshots(fs, directory, { logger }),
    entries: contents.entries as readonly Entry[],
    lastIndex: contents.tail.lastIndex,
    term: contents.hardState?.term ?? 0,
    termAt: (index) =>
      index === start.index ? start.term : contents.entries[index - start.index - 1]?.term,
    // The first write ends with a hard state.
    isBegun: start.index > 0 || contents.hardState !== undefined,
    storage(confState) {
      const storage = new MemoryStorage();
      const { index, term } = start;
      storage.applySnapshot({ index, term, confState, data: EMPTY_BYTES });
      storage.append(contents.entries as readonly Entry[]);
      if (contents.hardState !== undefined) storage.setHardState(contents.hardState);
      return storage;
    },
    async resume() {
      if (contents.torn !== undefined) await repairWal(fs, directory, { logger });
      return WalWriter.resume(fs, directory, contents.tail, options);
    },
  };
}

/**
 * Returns the identity stored in a log. Refuses a log without metadata, which would be decoded as
 * member id 0.
 * @throws WalError
 */
function identityOf(directory: string, metadata: Buffer): WalIdentity {
  if (metadata.length > 0) return decodeWalIdentity(metadata);
  throw new WalError(
    'undecodable',
    `wal: the log in ${directory} has no metadata with the member id`,
    {
      file: directory,
      offset: 0,
    },
  );
}
