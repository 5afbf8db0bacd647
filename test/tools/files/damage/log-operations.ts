import type { Fs } from '../../../../src/base/platform/files/fs.js';
import type { LogEntry } from '../../../../src/storage/offline/log-reader.js';
import { Snapshotter } from '../../../../src/storage/snap/snapshotter.js';
import {
  readWal,
  validSnapshots,
  WAL_BEGINNING,
  type WalContents,
} from '../../../../src/storage/wal/reader.js';
import { readLogFacts } from '../../../../src/tools/files/members/log-facts.js';
import { decodeEntryContent } from '../../../../src/tools/wal/decode-entry.js';
import { limitsOf } from '../../../../src/tools/wal/log-limits.js';
import { openLog } from '../../../../src/tools/wal/open-log.js';
import { inspectLog, type LogVerdict } from '../../../../src/tools/wal/verify-log.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { readWalWithRepair } from '../../../support/repaired-log.js';
import { DatabaseDamageFound, Digest } from './answers.js';

export const WAL_DIRECTORY = '/member/wal';
export const SNAP_DIRECTORY = '/member/snap';

/** An operation on the log of a member or on its `.snap` files. */
export type LogOperation = (fs: Fs) => Promise<unknown>;

/** Operations that change nothing. */
export const READING_OPERATIONS: Readonly<Record<string, LogOperation>> = {
  'read log': async (fs) => textOf(await readWal(fs, WAL_DIRECTORY)),
  'dump-logs': dump,
  'wal verify': inspect,
  'newest snapshot': async (fs) => (await validSnapshots(fs, WAL_DIRECTORY)).at(-1) ?? null,
  migrate: (fs) => readLogFacts(fs, WAL_DIRECTORY),
};

/** Returns a summary of what `dump-logs` prints. */
async function dump(fs: Fs): Promise<unknown> {
  return dumpFrom(fs, '');
}

/**
 * Returns a summary of what `dump-logs --start-snap` prints. An empty name selects the newest
 * readable snapshot.
 */
export async function dumpFrom(fs: Fs, snapshotName: string): Promise<unknown> {
  const choice = { path: '/', walDirectory: WAL_DIRECTORY, startIndex: undefined, snapshotName };
  const { snapshot, from, reader } = await openLog(fs, choice);
  try {
    const { identity, hardState, lastIndex, damage } = reader.outline;
    const [reason] = limitsOf(reader, { from }).faults;
    if (reason !== undefined) {
      const { file = WAL_DIRECTORY, offset = 0 } = damage[0] ?? {};
      throw new DatabaseDamageFound(file, { offset, reason, page: undefined, row: undefined });
    }
    const digest = new Digest();
    let entries = 0;
    const take = (entry: LogEntry): void => {
      const { kind } = decodeEntryContent(entry);
      digest.add(`${kind} ${entry.type} ${entry.term} ${entry.index}`, entry.data);
      entries++;
    };
    await reader.entries(take, { from });
    return { snapshot, identity, hardState, lastIndex, entries, digest: String(digest) };
  } finally {
    await reader.close();
  }
}

/** Returns what `wal verify` prints about a valid log. */
async function inspect(fs: Fs): Promise<unknown> {
  return factsOf(await inspectLog(fs, '/'));
}

/** @throws DatabaseDamageFound if the log is damaged or contradicts itself or its `.snap` files */
export function factsOf({ damage, extent, hardState, problems }: LogVerdict): unknown {
  if (damage !== undefined) {
    const { file, offset, reason } = damage;
    throw new DatabaseDamageFound(file, { offset, reason, page: undefined, row: undefined });
  }
  // All records are valid, but they contradict each other or the `.snap` files, so the error cannot
  // name a position in the log.
  const [problem] = problems;
  if (problem !== undefined) {
    throw new DatabaseDamageFound('/', {
      offset: 0,
      reason: problem,
      page: undefined,
      row: undefined,
    });
  }
  return { extent, hardState };
}

/**
 * Reads the log as a starting member does. This may truncate the last segment after saving a copy
 * of it.
 */
export async function boot(fs: Fs): Promise<unknown> {
  const start = (await validSnapshots(fs, WAL_DIRECTORY)).at(-1) ?? WAL_BEGINNING;
  return [start, textOf(await readWalWithRepair(fs, WAL_DIRECTORY, start))];
}

/** Loads the newest readable `.snap` file and renames damaged files, as a member does. */
export async function loadSnapshot(fs: Fs): Promise<unknown> {
  const snapshotter = new Snapshotter(fs, SNAP_DIRECTORY, { clock: new ManualClock() });
  const { index, term, confState, data } = await snapshotter.load();
  const digest = new Digest();
  digest.add(data);
  return { index, term, confState, data: String(digest) };
}

function textOf({ entries, hardState, metadata, snapshotFound, tail }: WalContents): unknown {
  const digest = new Digest();
  for (const { type, term, index, data } of entries) digest.add(`${type} ${term} ${index}`, data);
  return {
    entries: entries.length,
    digest: String(digest),
    hardState,
    metadata: metadata.toString('hex'),
    snapshotFound,
    lastIndex: tail.lastIndex,
  };
}
