import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { decodeLoggedRequest, StoreWriteError } from '../../../member/apply/store-request.js';
import { decodeMember, type Member } from '../../../member/membership/member.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { ClusterMemberAttrSetRequest } from '../../../protocol/proto/gen/membershippb/membership.js';
import { decodeConfChange } from '../../../raft/confchange/codec.js';
import { ConfChangeType, isConfChangeV2 } from '../../../raft/confchange/conf-change.js';
import { EntryType } from '../../../raft/types.js';
import { decodeV2Store } from '../../../storage/snap/v2-store-json.js';
import { readRecords } from '../../../storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import { listSegments } from '../../../storage/wal/segments.js';
import {
  newestSnapshot,
  snapDirectoryOf,
  walDirectoryOf,
} from '../../offline/logs/log-directory.js';

export interface KnownMembers {
  /** The last state of each member, also of removed ones, whose details the database lacks. */
  readonly byId: ReadonlyMap<bigint, Member>;
  /** The members that the log does not remove. */
  readonly current: readonly Member[];
}

/**
 * Reads the members from the log of a stopped member.
 * @throws WalError, SnapError, ErrnoException
 */
export async function knownMembers(fs: Fs, dataDirectory: string): Promise<KnownMembers> {
  const known = new Map<bigint, Member>();
  const removed = new Set<bigint>();
  const snap = snapDirectoryOf(dataDirectory);
  const snapshot = (await fs.stat(snap)) && (await newestSnapshot(fs, snap));
  if (snapshot !== undefined && snapshot.data.length > 0) {
    for (const member of decodeV2Store(snapshot.data).members) known.set(member.id, member);
  }
  const wal = walDirectoryOf(dataDirectory);
  await readRecords(fs, wal, await listSegments(fs, wal, silentLogger), (record) => {
    if (record.type !== RecordType.Entry) return;
    const entry = decodeLogEntry(record.data);
    if (entry.type === EntryType.Normal) learnAttributes(known, entry.data);
    else learnChange(known, removed, decodeConfChange(entry));
  });
  return { byId: known, current: [...known.values()].filter(({ id }) => !removed.has(id)) };
}

/** Records that a member was added, updated, promoted or removed. */
export function learnChange(
  known: Map<bigint, Member>,
  removed: Set<bigint>,
  change: ReturnType<typeof decodeConfChange>,
): void {
  if (isConfChangeV2(change)) return;
  if (change.type === ConfChangeType.RemoveNode) {
    removed.add(change.nodeId);
    return;
  }
  const { isPromote, ...member } = decodeMember(change.context.toString());
  const before = known.get(member.id) ?? member;
  const { name, clientUrls } = before;
  // A promotion has only the member's id.
  const after = isPromote ? { ...before, isLearner: false } : { ...member, name, clientUrls };
  known.set(member.id, after);
}

/** Records the name and client URLs that a member publishes at startup, if the entry has them. */
function learnAttributes(known: Map<bigint, Member>, data: Buffer): void {
  // Few entries contain attributes, so search the raw bytes before decoding.
  if (!data.includes('clientURLs') && !data.includes('://')) return;
  const request = requestIn(data);
  if (request?.kind !== 'clusterMemberAttrSet') return;
  const { memberID, memberAttributes } = ClusterMemberAttrSetRequest.decode(request.request);
  const member = known.get(memberID);
  if (member === undefined || memberAttributes === undefined) return;
  const { name, clientUrls } = memberAttributes;
  known.set(memberID, { ...member, name, clientUrls });
}

function requestIn(data: Buffer): ReturnType<typeof decodeLoggedRequest> {
  try {
    return decodeLoggedRequest(data);
  } catch (error) {
    if (error instanceof DecodeError || error instanceof StoreWriteError) return undefined;
    throw error;
  }
}
