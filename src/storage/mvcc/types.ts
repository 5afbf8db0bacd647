import type { KeyText } from '../../base/bytes.js';
import type { Steps } from '../../base/steps.js';

/** All changes of one transaction have the same `main` revision. `sub` numbers them from 0. */
export interface Revision {
  readonly main: number;
  readonly sub: number;
}

/**
 * A change of one key. `keyValue` is the encoded mvccpb.KeyValue of the watch event: the stored
 * bytes for a put, or only the key and mod_revision for a deletion.
 */
export interface MvccEvent {
  readonly isDelete: boolean;
  readonly key: KeyText;
  readonly keyValue: Buffer;
  /** Whether the put created the key, so that there is no previous value. */
  readonly isCreate: boolean;
  readonly modRevision: number;
}

/** All changes of one revision in the order of their sub revisions. Never empty. */
export interface MvccChange {
  readonly revision: number;
  readonly events: MvccEvents;
}

/** An ordered list of events. The event objects may be created anew for each iteration. */
export interface MvccEvents extends Iterable<MvccEvent> {
  readonly length: number;
}

/** Limits of a page of events. A page contains at least one event unless no events are left. */
export interface PageLimits {
  readonly events: number;
  /** Total length of the stored KeyValues in bytes. */
  readonly bytes: number;
}

/** A page of events in revision order. */
export interface EventPage {
  readonly events: readonly MvccEvent[];
  /** Total length of the stored KeyValues in bytes. */
  readonly bytes: number;
  /**
   * Where the next page starts. Its main revision is above the current one if this page was the
   * last.
   */
  readonly next: Revision;
}

/** Past events, of all keys or of some. */
export interface EventSource {
  /** The last revision whose events the source knows. */
  readonly currentRevision: number;
  /** Returns events, starting at revision `from`; undefined if the source has become outdated. */
  eventsFrom(from: Revision, limits: PageLimits): EventPage | undefined;
}

/** Asks for the changes of the keys with start <= key < end, from revision `from` on. */
export interface ChangeSearch {
  readonly start: KeyText;
  /** Undefined means no upper bound. */
  readonly end: KeyText | undefined;
  readonly from: number;
  /** Maximum number of keys and changes together. */
  readonly limit: number;
}

/** Gives watchers access to past revisions. */
export interface MvccHistory extends EventSource {
  /** The compacted revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  /**
   * Returns events, starting at revision `from`. Callers must start at or above the compacted
   * revision; below it, a running compaction may have deleted only some of the events.
   */
  eventsFrom(from: Revision, limits: PageLimits): EventPage;
  /**
   * Finds the events of a range in the key index, so the changes of other keys cost nothing. Returns
   * undefined if the range exceeds the limit, or unless `from` is above the compacted revision.
   */
  findChanges(search: ChangeSearch): Steps<EventSource | undefined>;
  /**
   * Returns the encoded KeyValue of a key at `revision`, or undefined if the key did not exist or
   * the revision is compacted.
   */
  keyValueAt(key: KeyText, revision: number): Buffer | undefined;
}

/** The part of the lessor that the store uses: which key belongs to which lease. */
export interface LeaseAttachments {
  has(id: bigint): boolean;
  /** Number of keys that belong to a lease. */
  readonly attachedKeys: number;
  /** Returns the lease of a key, or 0n if it has none. */
  leaseOf(key: KeyText): bigint;
  attach(id: bigint, key: KeyText): void;
  detach(id: bigint, key: KeyText): void;
}
