import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { loadV2Members } from '../../../member/bootstrap/logged-membership.js';
import { Cluster } from '../../../member/membership/cluster.js';
import { applyMemberEntry } from '../../../member/replay/state/member-entries.js';
import { EntryType } from '../../../raft/types.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import { lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import {
  readSnapshotFile,
  snapDirectoryOf,
  snapshotNames,
} from '../../../storage/offline/log-directory.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import { attempt, resultOf } from '../../replay/examination/examine-database.js';
import type { MemberLog } from '../../replay/outcomes/member-log.js';

/** The voters of a cluster after each of the entries `from` to `to`. */
export interface VoterSpan {
  readonly from: number;
  readonly to: number;
  readonly voters: readonly bigint[];
}

/** The members after an entry. */
interface Start {
  readonly index: number;
  readonly cluster: Cluster;
}

/** Returns who had a vote when, wherever sound entries lead there from a known list of members. */
export async function voterSpans(fs: Fs, log: MemberLog): Promise<VoterSpan[]> {
  const { reader, facts } = log;
  const changes: LogEntry[] = [];
  await reader.entries((entry) => {
    if (entry.type !== EntryType.Normal) changes.push({ ...entry, data: Buffer.from(entry.data) });
  });
  const spans: VoterSpan[] = [];
  for (const { index, cluster } of await startsOf(fs, log)) {
    const voters = () => cluster.members().flatMap(({ id, isLearner }) => (isLearner ? [] : id));
    const end = lastSoundIndex(reader.outline, index);
    // A list also holds before its snapshot, back to the last change.
    const since =
      changes.findLast((each) => each.index <= index)?.index ?? reader.outline.firstIndex - 1;
    let from = since < index && lastSoundIndex(reader.outline, since) >= index ? since : index;
    for (const change of changes.filter((each) => each.index > index && each.index <= end)) {
      spans.push({ from, to: change.index - 1, voters: voters() });
      applyMemberEntry(cluster, change, facts);
      from = change.index;
    }
    spans.push({ from, to: end, voters: voters() });
  }
  return spans.filter(({ voters }) => voters.length > 0);
}

async function startsOf(fs: Fs, { reader }: MemberLog): Promise<Start[]> {
  const empty = () => new Cluster(0n, 0n, new MemoryBackend());
  const starts = [{ index: 0, cluster: empty() }];
  const { dataDirectory } = reader.files;
  if (dataDirectory === undefined) return starts;
  const directory = snapDirectoryOf(dataDirectory);
  for (const name of await snapshotNames(fs, directory)) {
    const read = async (): Promise<Start> => {
      const { index, data } = await readSnapshotFile(fs, join(directory, name));
      const cluster = empty();
      loadV2Members(cluster, data);
      return { index, cluster };
    };
    // Without this file, fewer leaders may be certain, and the result says so.
    const start = resultOf(await attempt(read));
    if (start !== undefined) starts.push(start);
  }
  return starts;
}
