import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { compareVersions } from '../../../base/release.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { InternalRaftRequest } from '../../../protocol/proto/gen/etcdserverpb/raft_internal.js';
import { fieldOf } from '../../../protocol/proto/message-table.js';
import { BinaryWriter } from '../../../protocol/proto/wire/writer.js';
import { readRecords } from '../../../storage/wal/record-reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  RecordType,
} from '../../../storage/wal/record-types.js';
import { listSegments } from '../../../storage/wal/segments.js';

/* Reads from the log of a member which etcd release it needs, for `migrate`. */

const DOWNGRADE_TEST = fieldOf('etcdserverpb.InternalRaftRequest', 'downgrade_version_test');
const DOWNGRADE_TEST_TAG = new BinaryWriter().uint32(DOWNGRADE_TEST.tag).finish();
/**
 * A DowngradeVersionTest is a request that only etcd's tests write. It states the release that is
 * needed to read the log, which `migrate` must respect. At most this many of them are remembered.
 */
const MAX_DEMANDS = 1000;

/** Facts from the log of a member. */
export interface LogFacts {
  /** Index of the newest snapshot that the log records as committed. */
  readonly snapshotIndex: number;
  /**
   * The etcd version needed to read the log after `snapshotIndex`, such as `3.6.0`. etcd 3.5 can
   * read every entry except one kind that only etcd's own tests write.
   */
  readonly neededVersion: string;
}

/**
 * Reads the whole log of a member without keeping entries.
 * @throws WalError, ErrnoException
 */
export async function readLogFacts(fs: Fs, directory: string): Promise<LogFacts> {
  const segments = await listSegments(fs, directory, silentLogger);
  const snapshots: number[] = [];
  const demands: { index: number; version: string }[] = [];
  let commit = 0;
  await readRecords(fs, directory, segments, (record) => {
    if (record.type === RecordType.State) commit = decodeHardState(record.data).commit;
    else if (record.type === RecordType.Entry) {
      const { index, data } = decodeLogEntry(record.data);
      const version = demandedVersion(data);
      if (version !== undefined && demands.length < MAX_DEMANDS) demands.push({ index, version });
    } else if (record.type === RecordType.Snapshot) {
      snapshots.push(decodeSnapshotRecord(record.data).index);
    }
  });
  const committed = snapshots.filter((index) => index <= commit);
  const snapshotIndex = committed.reduce((left, right) => Math.max(left, right), 0);
  const needed = demands.filter(({ index }) => index > snapshotIndex).map(({ version }) => version);
  const neededVersion = needed.reduce(
    (newest, each) => (compareVersions(each, newest) > 0 ? each : newest),
    '3.5.0',
  );
  return { snapshotIndex, neededVersion };
}

/** Returns the version in a DowngradeVersionTest request; undefined for all other entries. */
function demandedVersion(data: Buffer): string | undefined {
  // The three bytes of the tag are rare in other entries, so most entries need not be decoded.
  if (!data.includes(DOWNGRADE_TEST_TAG)) return undefined;
  try {
    return InternalRaftRequest.decode(data).downgradeVersionTest?.ver;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
