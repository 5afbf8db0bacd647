import { keyBytes, keyText } from '../../../base/bytes.js';
import { counted } from '../../../base/counted.js';
import { humanizeBytes } from '../../../base/go-format.js';
import { prefixEnd } from '../../../base/key-range.js';
import { isOneKey, type RangeBounds } from '../../../base/range-bounds.js';
import { shownKey, shownText } from '../../../base/shown-key.js';
import type { AppliedRequest } from '../../../member/replay/outcomes/logged-request.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmRequest,
  AlarmType,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type ConfChange, ConfChangeType } from '../../../protocol/proto/gen/raftpb/raft.js';
import { type MarkedValue, markedValue, textOf } from '../../../tools/decoding/secret-value.js';
import type { DescribedWrite } from '../../../tools/read/wal-view/describe-write.js';
import { describedMember, type MemberNames } from '../../../tools/read/wal-view/member-names.js';
import type { Election } from '../../../tools/read/wal-view/terms.js';
import type { DescribedEntry } from '../../../tools/read/wal-view/wal-view.js';
import { timeOf } from '../../../tools/sources/logged-writes.js';
import { timeText } from '../../../tools/sources/time/moment.js';
import { decodeEntryContent } from '../../../tools/wal/decode-entry.js';
import { entryKindOf } from '../../../tools/wal/entry-search.js';
import { v2WriteOf } from '../../../tools/wal/v2-requests.js';
import { writtenKeys } from '../../../tools/wal/written-keys.js';
import { fieldsText } from '../../read/fields-text.js';

/*
 * Says in words what an entry asks for. The words are imperative, such as "add member", because a
 * request may have been refused. All text from the WAL is escaped here.
 */

/** A longer value is shown by its size. */
const MAX_SHOWN_BYTES = 40;

/** The member that wrote the WAL, and the names of all members. */
export interface Members {
  readonly self: bigint;
  readonly names: MemberNames;
}

/** Describes a request. Of a transaction, only the first write is named. */
export function requestWords(described: DescribedEntry, members: Members): string {
  const { entry, logged, election, writes, moreWrites } = described;
  if (election !== undefined) return electionWords(entry.term, election, members);
  const [first] = writes;
  if (first !== undefined && logged.kind !== 'leaseRevoke') {
    const more = writes.length - 1 + moreWrites;
    const doubt = !first.isAlternative && writes.some((each) => each.isAlternative) ? 'maybe ' : '';
    return writeWords(first) + (more > 0 ? ` and ${doubt}${counted(more, 'more write')}` : '');
  }
  switch (logged.kind) {
    case 'conf':
      return memberChangeWords(logged.request, members.names);
    case 'idle':
      if (entry.data.length === 0) return `empty entry in term ${entry.term}`;
      return entryKindOf(decodeEntryContent(entry)) === 'v2_sync'
        ? 'v2 check for expired keys'
        : 'read';
    case 'other':
      return entry.type === 0 ? v2Words(entry) : 'change several members';
    case 'unreadable':
      return `unknown request (${humanizeBytes(entry.data.length)})`;
    case 'follow':
      return standbyWords(entry);
    default:
      return otherWords(logged, members.names);
  }
}

/** Says which keys the end of a lease has deleted. Returns an empty text for other entries. */
export function leaseEndWords({ leaseEnd, outcome, writes: [first] }: DescribedEntry): string {
  if (leaseEnd === undefined) return '';
  const { keys, isComplete } = leaseEnd;
  if (first === undefined && outcome.changesKeys) return 'delete unknown keys';
  if (first === undefined) return isComplete ? '' : 'maybe delete unknown keys';
  if (keys.length === 1) return writeWords(first) + (isComplete ? '' : ' and maybe others');
  const bound = isComplete ? '' : 'at least ';
  const doubt = keys.every(({ isCertain }) => isCertain) ? bound : 'maybe ';
  return `${writeWords(first)} and ${doubt}${counted(keys.length - 1, 'more key')}`;
}

export function writeWords({ write, object, demanded, isAlternative }: DescribedWrite): string {
  const doubt = isAlternative ? 'maybe ' : '';
  const place = object?.namespace ? ` in ${shownText(object.namespace)}` : '';
  const name = object && shownText(`${object.kind}/${object.name}`) + place;
  if (write.kind === 'delete') return `${doubt}delete ${name ?? rangeWords(write.range)}`;
  const conditional = demanded === 0 ? 'create' : 'update';
  return `${doubt}${demanded === undefined ? 'put' : conditional} ${name ?? shownKey(write.key)}`;
}

/**
 * Describes what a put stores: the changed fields, or else a short value, or else the size. Of a
 * deletion, it shows a short old value.
 */
export function valueWords({ write, change, isEncoded, removed }: DescribedWrite): string {
  if (write.kind === 'delete')
    return removed && !isEncoded && isShort(removed) ? `was ${shownKey(removed)}` : '';
  const { value } = write;
  if (value === undefined) return '(keeps its value)';
  if (change !== undefined && change.fields.length > 0) return fieldsText(change);
  return storedWords(value, isEncoded);
}

export function leaseWords({ write }: DescribedWrite): string {
  return write.kind === 'put' && write.lease ? `lease ${hex(write.lease)}` : '';
}

function storedWords(value: MarkedValue, isHidden: boolean): string {
  return !isHidden && isShort(value) ? `= ${shownKey(value)}` : `(${humanizeBytes(value.length)})`;
}

function isShort(value: MarkedValue): value is Buffer {
  return value.length <= MAX_SHOWN_BYTES && textOf(value) !== undefined;
}

function v2Words(entry: DescribedEntry['entry']): string {
  const write = v2WriteOf(decodeEntryContent(entry));
  if (write === undefined) return 'write to the v2 store';
  const { verb, key, value, isDelete, isDirectory, isOfAuth, expiresMillis } = write;
  const words = [
    `v2 ${verb} ${isDirectory ? 'directory ' : ''}${shownKey(key)}`,
    !isDelete &&
      !isDirectory &&
      verb !== 'refresh' &&
      storedWords(markedValue(key, value), isOfAuth),
    expiresMillis !== undefined && `expires at ${timeText(expiresMillis)}`,
  ];
  return words.filter(Boolean).join('  ');
}

/** Returns `cp2 (8e9e05c52164694d)`, or only the id if the name is unknown. */
export function memberWords(id: bigint, names: MemberNames): string {
  const name = shownText(names.nameOf(id));
  return name === hex(id) ? name : `${name} (${hex(id)})`;
}

function rangeWords(range: RangeBounds): string {
  const start = shownKey(keyBytes(range.start));
  if (isOneKey(range)) return start;
  if (range.end === undefined)
    return range.start <= '\0' ? 'all keys' : `all keys from ${start} on`;
  if (range.end === keyText(prefixEnd(keyBytes(range.start)))) return `prefix ${start}`;
  return `keys from ${start} to before ${shownKey(keyBytes(range.end))}`;
}

function electionWords(
  term: number,
  { previousTerm, vote }: Election,
  { self, names }: Members,
): string {
  const after = term > previousTerm + 1 ? `, after term ${previousTerm}` : '';
  if (vote === undefined) return `leader election: term ${term}${after}`;
  const candidate = vote === self ? 'itself' : shownText(names.nameOf(vote));
  return `leader election: term ${term}${after} (${shownText(names.nameOf(self))} voted for ${candidate})`;
}

function memberChangeWords({ type, nodeId = 0n, context }: ConfChange, names: MemberNames): string {
  const described = describedMember(context);
  const urls = described?.peerUrls.length ? described.peerUrls : names.peerUrlsOf(nodeId);
  const address = urls.map(shownText).join(',');
  const name = shownText(names.nameOf(nodeId));
  // The id comes last, because a narrow terminal cuts the end off.
  const id = name === hex(nodeId) ? '' : ` (${hex(nodeId)})`;
  if (type === ConfChangeType.ConfChangeUpdateNode) return `move member ${name} to ${address}${id}`;
  const member = `${name}${address && ` at ${address}`}${id}`;
  if (type === ConfChangeType.ConfChangeRemoveNode) return `remove member ${member}`;
  if (type === ConfChangeType.ConfChangeAddLearnerNode) return `add learner ${member}`;
  return described?.isPromote ? `promote learner ${member}` : `add member ${member}`;
}

function standbyWords(entry: DescribedEntry['entry']): string {
  const content = decodeEntryContent(entry);
  const [first, ...others] = content.kind === 'request' ? writtenKeys(content.request) : [];
  if (first === undefined) return 'copy from the followed cluster';
  const more = others.length > 0 ? ` and ${counted(others.length, 'more write')}` : '';
  return `${first.isDelete ? 'delete' : 'put'} ${shownKey(first.key)}${more}, copied from the followed cluster`;
}

function otherWords(logged: AppliedRequest, names: MemberNames): string {
  switch (logged.kind) {
    case 'txn':
      return 'transaction without writes';
    case 'compaction':
      return `compact history up to revision ${logged.request.revision}`;
    case 'leaseGrant':
      return `grant lease ${hex(logged.request.ID)} for ${logged.request.TTL} s`;
    case 'leaseRevoke':
      return `revoke or expire lease ${hex(logged.request.ID)}`;
    case 'alarm':
      return alarmWords(logged.request, names);
    case 'clusterVersionSet':
      return `set cluster version ${shownText(logged.request.ver)}`;
    case 'downgradeInfoSet':
      return logged.request.enabled
        ? `enable downgrade to ${shownText(logged.request.ver)}`
        : 'end downgrade';
    case 'clusterMemberAttrSet': {
      // A member publishes its name once for each start, and its request ids begin at that time.
      const millis = timeOf(logged.id);
      const when = millis === undefined ? '' : ` at about ${timeText(millis)}`;
      return `member ${shownText(names.nameOf(logged.request.memberID))} started${when}`;
    }
    default:
      return commandWords(logged);
  }
}

function alarmWords({ action, alarm, memberID }: AlarmRequest, names: MemberNames): string {
  if (action === AlarmAction.GET) return 'list alarms';
  const type = Object.entries(AlarmType).find(([, value]) => value === alarm)?.[0] ?? alarm;
  const member = memberID === 0n ? 'the cluster' : shownText(names.nameOf(memberID));
  return `${action === AlarmAction.ACTIVATE ? 'raise' : 'disarm'} alarm ${type} for ${member}`;
}

/** Names a request as etcdctl does: `user grant role alice admin`. Passwords are left out. */
function commandWords({ kind, request }: AppliedRequest): string {
  const words = kind
    .replace(/^auth(?=User|Role)/, '')
    .replace(/[A-Z]/g, ' $&')
    .trim()
    .toLowerCase();
  const subjects = Object.entries(request).filter(([field]) =>
    ['name', 'user', 'role'].includes(field),
  );
  return [words, ...subjects.map(([, name]) => shownText(String(name)))].join(' ');
}

function hex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}
