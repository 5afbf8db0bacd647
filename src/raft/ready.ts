import type { Entry, HardState, Message, ReadState, Snapshot, SoftState } from './types.js';

/** Data to write to disk: first the snapshot, then the entries, then the hard state. */
export interface StorageAppend {
  /** Undefined if it did not change. */
  readonly hardState: HardState | undefined;
  /** Entries to save. They may replace stored entries, starting at the index of the first entry. */
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  /**
   * True if there are entries, or if the term or the vote has changed. If it is false, a sync is
   * needed only if there is a snapshot.
   */
  readonly mustSync: boolean;
  /**
   * Messages to deliver, in order, when the append is on disk. They may be addressed to other
   * members or to this member itself.
   */
  readonly responses: readonly Message[];
}

/** Committed entries to apply, in the order of their indexes. */
export interface StorageApply {
  readonly entries: readonly Entry[];
  /** The message that tells Raft that the entries were applied. */
  readonly response: Message;
}

/** Everything that the caller must do next. RawNode describes the order. */
export interface Ready {
  readonly softState: SoftState | undefined;
  readonly hardState: HardState | undefined;
  readonly readStates: readonly ReadState[];
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  readonly mustSync: boolean;
  /** Only with asynchronous storage writes. */
  readonly append: StorageAppend | undefined;
  /** Only with asynchronous storage writes. */
  readonly apply: StorageApply | undefined;
}
