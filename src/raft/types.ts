import { EMPTY_BYTES } from '../base/bytes.js';

/** Stands for "no member". Real ids are never zero. */
export const NONE = 0n;
/**
 * Sender id of responses to storage appends, as in etcd's Raft library (raft: raft.go,
 * `LocalAppendThread`).
 */
export const LOCAL_APPEND_THREAD = 0xffff_ffff_ffff_ffffn;
/** Sender id of responses to storage applies (raft: raft.go, `LocalApplyThread`). */
export const LOCAL_APPLY_THREAD = 0xffff_ffff_ffff_fffen;

/** Types of entries, with their numbers in the protocol and in the WAL. */
export const EntryType = { Normal: 0, ConfChange: 1, ConfChangeV2: 2 } as const;
export type EntryType = (typeof EntryType)[keyof typeof EntryType];

/** An entry of the replicated log. Immutable once it is in the log. */
export interface Entry {
  readonly type: EntryType;
  readonly term: number;
  readonly index: number;
  /**
   * The payload, which may be empty but is never undefined. Raft interprets it only for
   * configuration changes.
   */
  readonly data: Buffer;
}

/**
 * The state, other than the log, that must survive a restart. `vote` is NONE if the member has not
 * voted in `term`.
 */
export interface HardState {
  readonly term: number;
  readonly vote: bigint;
  readonly commit: number;
}

export const EMPTY_HARD_STATE: HardState = { term: 0, vote: NONE, commit: 0 };

/** State that is not written to disk. */
export interface SoftState {
  /** The known leader, or NONE. */
  readonly lead: bigint;
  readonly role: Role;
}

export const Role = { Follower: 0, Candidate: 1, Leader: 2, PreCandidate: 3 } as const;
export type Role = (typeof Role)[keyof typeof Role];

/** The members of the cluster. The lists contain no duplicates. */
export interface ConfState {
  readonly voters: readonly bigint[];
  readonly learners: readonly bigint[];
  /** Voters of the old configuration during a joint configuration, otherwise empty. */
  readonly votersOutgoing: readonly bigint[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly bigint[];
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
}

export const EMPTY_CONF_STATE: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/** The state at `index`. It replaces all entries up to that index. */
export interface Snapshot {
  readonly data: Buffer;
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

/**
 * The result of a read request. The read can be answered once `index` has been applied. `context`
 * is copied from the request.
 */
export interface ReadState {
  readonly index: number;
  readonly context: Buffer;
}

/** Types of messages, with their numbers in the protocol (raft: raftpb/raft.proto). */
export const MessageType = {
  Hup: 0,
  Beat: 1,
  Prop: 2,
  App: 3,
  AppResp: 4,
  Vote: 5,
  VoteResp: 6,
  Snap: 7,
  Heartbeat: 8,
  HeartbeatResp: 9,
  Unreachable: 10,
  SnapStatus: 11,
  CheckQuorum: 12,
  TransferLeader: 13,
  TimeoutNow: 14,
  ReadIndex: 15,
  ReadIndexResp: 16,
  PreVote: 17,
  PreVoteResp: 18,
  StorageAppend: 19,
  StorageAppendResp: 20,
  StorageApply: 21,
  StorageApplyResp: 22,
  ForgetLeader: 23,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

const NAMES: readonly string[] = Object.keys(MessageType).map((name) => `Msg${name}`);

/** Returns the name in logs, metrics and tests, for example `MsgApp`. */
export function messageTypeName(type: MessageType): string {
  return NAMES[type] ?? String(type);
}

/** A message between members, or between a member and its storage. */
export interface Message {
  type: MessageType;
  to: bigint;
  from: bigint;
  /** Zero for messages without a term: proposals, read requests and most local messages. */
  term: number;
  logTerm: number;
  index: number;
  entries: readonly Entry[];
  commit: number;
  vote: bigint;
  snapshot: Snapshot | undefined;
  reject: boolean;
  rejectHint: number;
  context: Buffer;
}

export const NO_ENTRIES: readonly Entry[] = [];

/**
 * Creates a message whose fields have their zero values. Always use this function, so that all
 * messages have the same hidden class in V8.
 */
export function newMessage(type: MessageType, to: bigint): Message {
  return {
    type,
    to,
    from: NONE,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: NO_ENTRIES,
    commit: 0,
    vote: NONE,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: EMPTY_BYTES,
  };
}

/** Whether `id` is a sender id of storage responses. */
export function isLocalThread(id: bigint): boolean {
  return id === LOCAL_APPEND_THREAD || id === LOCAL_APPLY_THREAD;
}

/**
 * Whether only the member itself may send this type. Such messages from the network are rejected.
 */
export function isLocalMessage(type: MessageType): boolean {
  switch (type) {
    case MessageType.Hup:
    case MessageType.Beat:
    case MessageType.Unreachable:
    case MessageType.SnapStatus:
    case MessageType.CheckQuorum:
    case MessageType.StorageAppend:
    case MessageType.StorageAppendResp:
    case MessageType.StorageApply:
    case MessageType.StorageApplyResp:
      return true;
    default:
      return false;
  }
}

/**
 * Whether the type counts as a response; this includes `Unreachable`. Responses from unknown
 * members are rejected.
 */
export function isResponseMessage(type: MessageType): boolean {
  switch (type) {
    case MessageType.AppResp:
    case MessageType.VoteResp:
    case MessageType.HeartbeatResp:
    case MessageType.Unreachable:
    case MessageType.ReadIndexResp:
    case MessageType.PreVoteResp:
    case MessageType.StorageAppendResp:
    case MessageType.StorageApplyResp:
      return true;
    default:
      return false;
  }
}

/** Formats an id as in log messages: lowercase hexadecimal without padding. */
export function idText(id: bigint): string {
  return id.toString(16);
}
