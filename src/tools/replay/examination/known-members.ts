import { decodeMember, type Member } from '../../../member/membership/member.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { decodeConfChange } from '../../../raft/confchange/codec.js';
import { ConfChangeType, isConfChangeV2 } from '../../../raft/confchange/conf-change.js';
import { EntryType } from '../../../raft/types.js';
import { lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';

/*
 * Works out which members a cluster had when one of them stopped. It starts from the list in a
 * `.snap` file or in the database, and applies the changes of membership that the log has after it.
 */

/** The members after the entry `index`, as a `.snap` file or a database lists them. */
export interface MemberList {
  readonly index: number;
  readonly members: readonly Member[];
}

export interface KnownMembers {
  /** The last state of each member, also of removed ones, whose details the database lacks. */
  readonly byId: ReadonlyMap<bigint, Member>;
  /** The members that the log does not remove. */
  readonly current: readonly Member[];
}

/**
 * Chooses the list of members to which the log's changes are applied. A database that etcd 3.4 or
 * 3.5 has restored still lists the members of the old cluster. So the database's list is used only
 * if the log does not lead from the `.snap` file to the database's last entry.
 */
export function startingList(
  log: LogReader | undefined,
  snapshot: MemberList | undefined,
  database: MemberList | undefined,
): MemberList | undefined {
  if (database === undefined || database.members.length === 0) return snapshot;
  const from = snapshot?.index ?? 0;
  const reached = log === undefined ? from : lastSoundIndex(log.outline, from);
  return reached >= database.index && reached > 0 ? snapshot : database;
}

/**
 * Applies the changes of membership in `entries` to a list. Entries from before the list only
 * supply the details of members that have been removed since.
 * @param database shows which of the logged additions etcd has refused
 */
export function knownMembers(
  start: MemberList | undefined,
  entries: readonly EntryFields[],
  database?: MemberList,
): KnownMembers {
  const known = new Map<bigint, Member>();
  const removed = new Set<bigint>();
  // etcd logs the addition of a member before it refuses it: for the peer URL of another one, or
  // for too many learners.
  const refused = new Set<bigint>();
  // A member that has published its name was not refused: the log lacks the other one's removal.
  const isCurrent = ({ id, name }: Member): boolean =>
    !removed.has(id) && !(refused.has(id) && name === '');
  const learnMembership = (entry: EntryFields): void => {
    const earlier = new Map(known);
    learnChange(known, removed, decodeConfChange(entry));
    const takenUrls = [...earlier.values()].filter(isCurrent).flatMap(({ peerUrls }) => peerUrls);
    for (const member of known.values()) {
      if (earlier.has(member.id)) continue;
      const hasTakenUrl = member.peerUrls.some((url) => takenUrls.includes(url));
      if (hasTakenUrl || isRefusedLearner(member, entry.index, database)) refused.add(member.id);
    }
  };
  const learn = (entry: EntryFields): void => {
    try {
      if (entry.type === EntryType.Normal) learnAttributes(known, entry);
      else learnMembership(entry);
    } catch (error) {
      // The entry's description of the member (name and URLs) cannot be parsed. That is not treated
      // as damage, because Raft itself needs only the member's id.
      if (!(error instanceof SyntaxError || error instanceof DecodeError)) throw error;
    }
  };
  const { index: upTo = 0, members = [] } = start ?? {};
  for (const entry of entries) if (entry.index <= upTo) learn(entry);
  for (const id of known.keys()) removed.add(id);
  for (const member of members) {
    known.set(member.id, member);
    removed.delete(member.id);
    refused.delete(member.id);
  }
  for (const entry of entries) if (entry.index > upTo) learn(entry);
  return { byId: known, current: [...known.values()].filter(isCurrent) };
}

/**
 * Whether the database has applied the addition of a learner, and does not list it. The log cannot
 * tell, because the limit of learners is a flag. Voters are never judged so: a row that a damaged
 * database has lost must not lower the quorum.
 */
function isRefusedLearner(
  { id, isLearner }: Member,
  addedAt: number,
  database: MemberList | undefined,
): boolean {
  if (!isLearner || database === undefined || database.members.length === 0) return false;
  return addedAt <= database.index && database.members.every((listed) => listed.id !== id);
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

/** Records the name and client URLs that a member publishes at startup. */
function learnAttributes(known: Map<bigint, Member>, entry: EntryFields): void {
  const logged = loggedRequestOf(entry);
  if (logged.kind !== 'clusterMemberAttrSet') return;
  const { memberID, memberAttributes } = logged.request;
  const member = known.get(memberID);
  if (member === undefined || memberAttributes === undefined) return;
  const { name, clientUrls } = memberAttributes;
  known.set(memberID, { ...member, name, clientUrls });
}
