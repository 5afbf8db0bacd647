import { EMPTY_BYTES, type KeyText } from '../../../base/bytes.js';
import type { TimeBounds } from '../../../base/time-span.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';

/** Consecutive revisions. Both ends are included. */
export interface RevisionSpan {
  readonly from: number;
  readonly to: number;
}

/** A put or a deletion. */
export interface SourceChange {
  readonly isDelete: boolean;
  /** For a deletion only `key` and `modRevision` are set. */
  readonly keyValue: KeyValue;
  /**
   * Set if this is the net change of a key across a gap, which may stand for several changes. A put
   * has its true revision. The revision of a deletion is not known, so it has the last one of the
   * gap.
   */
  readonly gap?: RevisionSpan | undefined;
  /** Set if the time is stored with the change. */
  readonly time?: TimeBounds | undefined;
}

/** How often each key has changed in some revisions. */
export interface CountedChanges extends RevisionSpan {
  readonly time: TimeBounds;
  keys(): Iterable<{ readonly key: KeyText; readonly changes: number; readonly deletions: number }>;
}

export function deletionOf(key: Buffer, modRevision: number): SourceChange {
  const unset = { createRevision: 0, version: 0, value: EMPTY_BYTES, lease: 0n };
  return { isDelete: true, keyValue: { key, modRevision, ...unset } };
}
