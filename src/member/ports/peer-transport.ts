import type { Message } from '../../raft/types.js';
import type { DatabaseFormat } from '../../storage/snap/snapshot-file.js';

/** The database file that goes with a snapshot message. */
export interface SnapshotDatabase {
  /** Default: bbolt. */
  readonly format?: DatabaseFormat;
  /** Size of the file. */
  readonly bytes: number;
  /** Reads the file from the beginning. Call it at most once. */
  blocks(): AsyncIterable<Buffer>;
  /** Releases the backend snapshot from which the file is read. Must be called exactly once. */
  close(): void;
}

/**
 * Sends messages to the other members. Sending never waits: a message that cannot be sent is
 * dropped, and the loss is reported to the {@link PeerReceiver}. Raft then sends the entries again.
 */
export interface PeerTransport {
  /** Starts the connections. No message is received before this call. */
  start(): void;
  /**
   * Sends messages. They may arrive out of order. Ignores messages to unknown members. Snapshots go
   * through {@link sendSnapshot}.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a snapshot message with its database. Always closes the database, and reports the result
   * to the receiver.
   */
  sendSnapshot(message: Message, database: SnapshotDatabase): void;
  /** Asks a peer whether it accepts the format `lmdb`. False if it does not answer. */
  acceptsCopy?(id: bigint): Promise<boolean>;
  /** Sends {@link HistoryCheck.text} to all peers again, because it has changed. */
  announceHistory?(): void;
  /** Adds a member. Does nothing if it is already known. */
  addPeer(id: bigint, peerUrls: readonly string[]): void;
  /**
   * Adds a peer that is not in the member list yet. Messages are sent to it, but no streams are
   * requested from it.
   */
  addRemote(id: bigint, peerUrls: readonly string[]): void;
  updatePeer(id: bigint, peerUrls: readonly string[]): void;
  removePeer(id: bigint): void;
  removeAllPeers(): void;
  /**
   * Returns the monotonic time in ms at which a peer connected; undefined if it is not connected.
   */
  activeSince(id: bigint): number | undefined;
  stop(): Promise<void>;
}

/** Receives the messages and reports of a transport. */
export interface PeerReceiver {
  /**
   * Receives a message from a peer. The transport must refuse messages that are addressed to
   * another member or that come from a removed member.
   * @returns false if the message is dropped, because the queue is full or the member has stopped
   */
  receive(message: Message): boolean;
  /**
   * Stores the database of a snapshot durably. The transport passes on the snapshot message only
   * after the database is stored.
   * @throws Error if the database could not be stored
   */
  saveSnapshotDatabase(index: number, blocks: AsyncIterable<Buffer>): Promise<void>;
  /** Likewise for the format `lmdb`. Undefined if the member does not accept that format. */
  readonly saveSnapshotCopy?:
    | ((index: number, blocks: AsyncIterable<Buffer>) => Promise<void>)
    | undefined;
  /** Whether the member was permanently removed from the cluster. */
  isRemoved(id: bigint): boolean;
  /** Called when the last messages to a member were probably lost. */
  reportUnreachable(id: bigint): void;
  /** Called once for each snapshot, to report whether it was delivered. */
  reportSnapshot(id: bigint, succeeded: boolean): void;
  /** Called when a peer reports that this member was removed. The member must stop. */
  reportRemoved(): void;
}

/** Keeps the members of different histories apart; see `History`. */
export interface HistoryCheck {
  /** The id of this member's history. The transport sends it with each request and stream. */
  readonly text: string;
  /**
   * Takes note of the id that a peer has sent, if any. If this returns false, the transport refuses
   * the request before it looks whether the peer was removed.
   */
  admits(peer: bigint, text: string | undefined): boolean;
  /** Whether messages to and from a peer must be dropped. This can change while a stream is open. */
  refuses(peer: bigint): boolean;
}

/** The ids that this member sends to its peers. */
export interface PeerIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly history?: HistoryCheck | undefined;
}

export type CreatePeerTransport = (identity: PeerIdentity, receiver: PeerReceiver) => PeerTransport;
