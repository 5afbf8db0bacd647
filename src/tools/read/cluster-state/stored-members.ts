import { isOfSeries } from '../../../base/release.js';
import { decodeConfState } from '../../../member/apply/conf-state-json.js';
import { loadV2Members } from '../../../member/bootstrap/logged-membership.js';
import { Cluster } from '../../../member/membership/cluster.js';
import type { Member } from '../../../member/membership/member.js';
import { applyMemberEntry } from '../../../member/replay/state/member-entries.js';
import type { Replay } from '../../../member/replay/state/replay.js';
import type { ConfState } from '../../../raft/types.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { newestSnapshot, snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import { type LogEntry, LogReader } from '../../../storage/offline/log-reader.js';
import { openMeta } from '../../../storage/offline/meta-reader.js';
import { filesFrom } from '../../../storage/offline/wal-tail.js';
import type { StateFiles } from './state-files.js';

/**
 * These releases take their members from the v2 store. The list in their database can be wrong: it
 * may keep the old cluster's members after a restore, or miss a promotion.
 */
const usesV2Store = (version: string): boolean => isOfSeries(version, '3.0', '3.5');

/** Returns the members after the last committed entry, sorted by id. */
export async function storedMembers(
  files: StateFiles,
  { backend, version }: Replay,
): Promise<Member[]> {
  const { facts, wal, report } = files;
  const cluster = new Cluster(0n, 0n, backend);
  cluster.restore();
  if (facts !== undefined && usesV2Store(version) && !facts.path.endsWith('.lmdb')) {
    const logged = await membersOfV2Store(files);
    if (logged !== undefined) return logged;
    if (!agreesWithRaft(cluster.members(), await raftMembers(files))) {
      const text =
        'this list is from a database of etcd 3.4 or 3.5, which may keep former members and miss promotions. Only the .snap files and the WAL could confirm it.';
      report({ kind: 'unconfirmed', text });
    }
  }
  if (wal !== undefined) {
    const { reader } = wal.log;
    const applied = facts?.appliedIndex ?? 0;
    const to = Math.min(wal.committed, lastSoundIndex(reader.outline, applied));
    await reader.entries((entry) => apply(cluster, entry, files), { from: applied + 1, to });
  }
  return cluster.members();
}

/** Returns undefined if the WAL does not lead from a `.snap` file to the last committed entry. */
async function membersOfV2Store(files: StateFiles): Promise<Member[] | undefined> {
  const { fs, wal, facts, dataDirectory } = files;
  if (wal === undefined || dataDirectory === undefined) return undefined;
  const directory = snapDirectoryOf(dataDirectory);
  const snapshot = (await fs.stat(directory)) && (await newestSnapshot(fs, directory));
  const start = snapshot?.index ?? 0;
  const to = Math.max(wal.committed, facts?.appliedIndex ?? 0);
  const reader = await LogReader.open(fs, await filesFrom(fs, wal.files, start));
  try {
    if (lastSoundIndex(reader.outline, start) < to) return undefined;
    const cluster = new Cluster(0n, 0n, new MemoryBackend());
    if (snapshot !== undefined) loadV2Members(cluster, snapshot.data);
    await reader.entries((entry) => apply(cluster, entry, files), { from: start + 1, to });
    return cluster.members();
  } finally {
    await reader.close();
  }
}

/** Returns the ids that Raft uses, which a database has since etcd 3.5. */
async function raftMembers({ database }: StateFiles): Promise<ConfState | undefined> {
  const json = await database?.read(async (base) => (await openMeta(base)).get(META.confState));
  return json === undefined ? undefined : decodeConfState(json);
}

function agreesWithRaft(members: readonly Member[], raft: ConfState | undefined): boolean {
  if (raft === undefined || raft.voters.length + raft.learners.length !== members.length)
    return false;
  return members.every(({ id, isLearner }) =>
    (isLearner ? raft.learners : raft.voters).includes(id),
  );
}

function apply(cluster: Cluster, entry: LogEntry, { facts, report }: StateFiles): void {
  const refusal = applyMemberEntry(cluster, entry, facts);
  if (refusal?.reason === 'TooManyLearners' && entry.index > (facts?.appliedIndex ?? 0)) {
    const text = `entry ${entry.index} adds another learner. It is left out, which is wrong if --max-learners allowed it.`;
    report({ kind: 'unconfirmed', text });
  }
}
