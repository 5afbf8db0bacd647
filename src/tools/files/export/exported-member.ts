import type { Logger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { decodeMember, isSoleVoter } from '../../../member/membership/member.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { FollowState, FollowState_Phase } from '../../../protocol/proto/gen/etcdkitpb/follow.js';
import { EntryType } from '../../../protocol/proto/gen/raftpb/raft.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import {
  decodeInternalRaftRequest,
  type InternalRequestKind,
} from '../../../protocol/proto/hot/internal-request.js';
import type { BackendSnapshot } from '../../../storage/backend/backend.js';
import type { ConfState } from '../../../storage/conf-state.js';
import { FOLLOW_STATE_KEY } from '../../../storage/follow-rows.js';
import { META, readMeta } from '../../../storage/mvcc/meta-rows.js';
import type { V2Member, V2Membership } from '../../../storage/snap/v2-store-json.js';
import { readWal, validSnapshots, WAL_BEGINNING } from '../../../storage/wal/reader.js';
import { decodeWalIdentity, type HardState } from '../../../storage/wal/record-types.js';
import { ExportError } from './export-error.js';

/*
 * The log part of `export`: reads from an etcdkit member what the new log and `.snap` file for etcd
 * must contain, and refuses a member that etcd could not continue.
 */

/** The content of an exported member's log, which begins with a snapshot of the database. */
export interface ExportedMember {
  /** Content of the metadata records, which identify the member and its cluster. */
  readonly metadata: Buffer;
  /** Index of the last entry that the database contains. */
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
  readonly membership: V2Membership;
  readonly hardState: HardState;
  /** The log entries after `index`. */
  readonly entries: readonly EntryFields[];
}

export interface MemberSource {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly walDirectory: string;
  /** Snapshot of the member's database. */
  readonly snapshot: BackendSnapshot;
  /** The cluster version for the `.snap` file. */
  readonly storeVersion: string | undefined;
}

/**
 * Reads the log and the database of the member to export. A torn record at the end of the log is
 * ignored and left as it is. That loses nothing, because its write was never acknowledged.
 * @throws ExportError, WalError
 */
export async function readExportedMember(source: MemberSource): Promise<ExportedMember> {
  const { fs, logger, walDirectory, snapshot } = source;
  refuseStandby(snapshot);
  const start = (await validSnapshots(fs, walDirectory, { logger })).at(-1) ?? WAL_BEGINNING;
  const index = readMeta(snapshot, META.appliedIndex) ?? 0;
  // The log can be as large as the database, so load only the data of the entries after `index`.
  // The database already contains the earlier entries.
  const log = await readWal(fs, walDirectory, start, { logger, dataAfter: index });
  const members = membersOf(source);
  if (index === 0 || log.hardState === undefined) {
    throw new ExportError(`nothing was applied to the database yet; ${CATCH_UP}`);
  }
  if (index < start.index || (index > log.tail.lastIndex && members.length < 2)) {
    throw new ExportError(
      `the database (index ${index}) is inconsistent with the WAL (index ${start.index} to ${log.tail.lastIndex})`,
    );
  }
  const applied = log.entries[index - start.index - 1];
  const term =
    applied?.term ?? (index === start.index ? start.term : (readMeta(snapshot, META.term) ?? 0));
  const entries = log.entries.slice(Math.max(0, index - start.index));
  for (const entry of entries) requirePortable(entry);
  // The stored commit index lags, and `etcd --force-new-cluster` would drop the entries after it.
  const isAlone = isSoleVoter(members, decodeWalIdentity(log.metadata).memberId);
  const commit = Math.max(log.hardState.commit, index, isAlone ? lastCommittedAlone(entries) : 0);
  return {
    metadata: log.metadata,
    index,
    term,
    confState: confStateOf(members),
    membership: { members, removed: removedIds(snapshot), clusterVersion: source.storeVersion },
    hardState: { ...log.hardState, commit },
    entries,
  };
}

/** A sole voter commits its entries by itself, up to the first that changes the membership. */
function lastCommittedAlone(entries: readonly EntryFields[]): number {
  const last = entries.find(({ type }) => type !== EntryType.EntryNormal) ?? entries.at(-1);
  return last?.index ?? 0;
}

const CATCH_UP = 'start the server once, stop it, and export again';

/** Requests that some releases from 3.4 to 3.7 cannot read. */
const NOT_PORTABLE: ReadonlySet<InternalRequestKind> = new Set([
  'v2',
  'authStatus',
  'clusterVersionSet',
  'clusterMemberAttrSet',
  'downgradeInfoSet',
  'downgradeVersionTest',
  'follow',
]);

/**
 * A standby (`serve --follow`) refuses writes until it is promoted, because its keys are a copy of
 * another cluster's. etcd knows nothing of that and would accept writes, so the export is refused.
 */
function refuseStandby(snapshot: BackendSnapshot): void {
  const row = snapshot.get('meta', FOLLOW_STATE_KEY);
  if (row === undefined || FollowState.decode(row).phase === FollowState_Phase.PROMOTED) return;
  throw new ExportError(
    'this member follows another cluster, which etcd cannot do; promote it first, or save a snapshot',
  );
}

/**
 * Checks that all supported releases can read an entry.
 * @throws ExportError
 */
function requirePortable({ index, type, data }: EntryFields): void {
  if (type !== EntryType.EntryNormal || data.length === 0) return;
  let kind: InternalRequestKind | undefined;
  try {
    kind = decodeInternalRaftRequest(data).kind;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    kind = 'v2';
  }
  if (kind !== undefined && !NOT_PORTABLE.has(kind)) return;
  throw new ExportError(
    `WAL entry ${index} (${kind ?? 'unknown'}) is not in the database yet, and not every etcd can read it; ${CATCH_UP}`,
  );
}

function membersOf({ snapshot }: MemberSource): V2Member[] {
  const rows = [...snapshot.range('members', LOWEST_KEY)];
  return rows
    .map(([, value]) => decodeMember(value.toString()))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

function removedIds(snapshot: BackendSnapshot): bigint[] {
  const rows = [...snapshot.range('members_removed', LOWEST_KEY)];
  return rows.map(([key]) => BigInt(`0x${key.toString('latin1')}`));
}

const LOWEST_KEY = Buffer.alloc(1);

function confStateOf(members: readonly V2Member[]): ConfState {
  const idsOf = (areLearners: boolean) =>
    members.filter(({ isLearner }) => isLearner === areLearners).map(({ id }) => id);
  return {
    voters: idsOf(false),
    learners: idsOf(true),
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
}
