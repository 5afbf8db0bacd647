import { isPlainObject } from '../../base/plain-value.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from './decode-value.js';

/** What is known about the last deletion of a namespace. */
export interface NamespaceDeletion {
  /** The `deletionTimestamp`, if a state with it was seen. */
  readonly time: string | undefined;
  /**
   * The last revision at which the namespace is known to have existed, and not to be terminating.
   */
  readonly before: number | undefined;
  /** Whether the deletion is known to have begun right after `before`. */
  readonly isExact: boolean;
  /** The first revision at which it is known to be gone. Undefined while it is terminating. */
  readonly gone: number | undefined;
  /** The revision that created a namespace of the same name afterwards. */
  readonly createdAgain: number | undefined;
}

/**
 * Finds the last deletion of a namespace from the versions of its key, so that `history` can say
 * when it happened and from which revision to restore. The versions may come from several backups,
 * with unknown revisions between them.
 */
export class NamespaceLife {
  readonly #options: DecodeOptions;
  /** The key as it was last seen. */
  #last: KeyValue | undefined;
  #isTerminating = false;
  #lastRevision = 0;
  #deletion: NamespaceDeletion | undefined;

  constructor(options: DecodeOptions) {
    this.#options = options;
  }

  get deletion(): NamespaceDeletion | undefined {
    return this.#deletion;
  }

  /** Notes that the key has not changed up to a revision. */
  unchangedUpTo(revision: number): void {
    this.#lastRevision = Math.max(this.#lastRevision, revision);
  }

  /** Notes the key as it was at a revision; undefined if it did not exist. */
  see(keyValue: KeyValue | undefined, revision: number): void {
    const last = this.#last;
    const isSame = keyValue !== undefined && keyValue.createRevision === last?.createRevision;
    // The namespace that was last seen is gone: its key is deleted, or now holds a new namespace of
    // the same name.
    if (last !== undefined && !isSame) {
      const begun = this.#isTerminating ? this.#deletion : undefined;
      const gone = keyValue?.createRevision ?? revision;
      this.#deletion = { ...(begun ?? this.#begin(revision, true)), gone };
      this.#isTerminating = false;
    }
    if (keyValue !== undefined && !isSame && this.#deletion !== undefined) {
      this.#deletion = { ...this.#deletion, createdAgain: keyValue.createRevision };
    }
    const time = keyValue && this.#deletionTime(keyValue);
    if (time !== undefined && !this.#isTerminating) {
      this.#deletion = { ...this.#begin(revision, isSame), time };
      this.#isTerminating = true;
    }
    this.#last = keyValue;
    this.#lastRevision = revision;
  }

  /**
   * Returns a deletion that is first seen at a revision.
   * @param wasWhole whether the same namespace was seen before, and was not terminating then
   */
  #begin(revision: number, wasWhole: boolean): NamespaceDeletion {
    const before = wasWhole ? this.#lastRevision : undefined;
    const isExact = before === revision - 1;
    return { time: undefined, before, isExact, gone: undefined, createdAgain: undefined };
  }

  #deletionTime({ key, value }: KeyValue): string | undefined {
    const metadata = decodeValue(key, value, this.#options)?.object.metadata;
    const time = isPlainObject(metadata) ? metadata.deletionTimestamp : undefined;
    return typeof time === 'string' ? time : undefined;
  }
}
