import type { Fs } from '../../../base/platform/files/fs.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { ConfChange, ConfChangeType, EntryType } from '../../../protocol/proto/gen/raftpb/raft.js';
import type { ConfState } from '../../../storage/conf-state.js';
import { Snapshotter } from '../../../storage/snap/snapshotter.js';
import { encodeV2Store } from '../../../storage/snap/v2-store-json.js';
import { encodeWalIdentity } from '../../../storage/wal/record-types.js';
import { WalWriter } from '../../../storage/wal/writer.js';
import { RESTORED_TERM, type RestoredCluster } from './restored-rows.js';

export interface RestoredLogOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly walDirectory: string;
  readonly snapDirectory: string;
}

/**
 * Writes the log of a restored member: one entry for each initial member of the cluster, then a
 * snapshot whose file lists the members for etcd up to 3.6. All members of a restored cluster get
 * the same entries.
 */
export async function writeRestoredLog(
  { fs, clock, walDirectory, snapDirectory }: RestoredLogOptions,
  { memberId, clusterId, peers }: RestoredCluster,
): Promise<void> {
  const index = peers.length;
  const confState: ConfState = {
    voters: peers.map(({ id }) => id),
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
  const members = peers.map(({ id, peerUrls }) => {
    return { id, peerUrls, isLearner: false, name: '', clientUrls: [] };
  });
  const data = encodeV2Store({ members, removed: [], clusterVersion: undefined });
  const metadata = encodeWalIdentity({ memberId, clusterId });
  const wal = await WalWriter.create(fs, walDirectory, metadata, { clock });
  try {
    const vote = peers[0]?.id ?? 0n;
    await wal.save({ term: RESTORED_TERM, vote, commit: index }, entriesOf(peers));
    // Write the snapshot file first, because the snapshot record in the log implies that it exists.
    const snapshotter = new Snapshotter(fs, snapDirectory, { clock });
    await snapshotter.save({ index, term: RESTORED_TERM, confState, data });
    await wal.saveSnapshot({ index, term: RESTORED_TERM, confState });
  } finally {
    await wal.close();
  }
}

function entriesOf(peers: RestoredCluster['peers']) {
  return peers.map(({ id, context }, position) => ({
    type: EntryType.EntryConfChange,
    term: RESTORED_TERM,
    index: position + 1,
    data: ConfChange.encode({
      id: 0n,
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: id,
      context,
    }).finish(),
  }));
}
