import type { KeyText } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';

/** The check of the keys' histories tracks at most this many keys at a time. */
const MAX_AWAITED = 500_000;

/** A change of a key whose previous change has not been read yet. */
interface AwaitedChange {
  readonly revision: number;
  /**
   * The version and creation revision that this change has stored. Undefined for a deletion, which
   * may follow any put.
   */
  readonly next: Pick<KeyValue, 'version' | 'createRevision'> | undefined;
}

/**
 * Finds damaged or missing rows in a database without the help of a log. Each change since the last
 * compaction must follow from the key's previous change: a row with version 3 needs an earlier row
 * with version 2 and the same creation revision. That earlier row must exist, because a compaction
 * keeps the newest row of each key. Takes the rows from the newest to the oldest.
 */
export class HistoryCheck {
  readonly brokenKeys = new Map<KeyText, number>();
  readonly #compactRevision: number;
  readonly #awaited = new Map<string, AwaitedChange>();
  #broken: string | undefined;

  constructor(compactRevision: number) {
    this.#compactRevision = compactRevision;
  }

  take(rowKey: Buffer, { key, version, createRevision }: KeyValue): void {
    const text = key.toString('latin1');
    const revision = mainRevisionOf(rowKey);
    const isDeletion = isTombstoneKey(rowKey);
    const later = this.#awaited.get(text);
    if (later !== undefined) {
      this.#awaited.delete(text);
      const { next } = later;
      const follows = next?.version === version + 1 && next.createRevision === createRevision;
      if (next !== undefined && !follows) this.#report(text, later);
    }
    if (revision <= this.#compactRevision || this.#awaited.size >= MAX_AWAITED) return;
    if (isDeletion) this.#awaited.set(text, { revision, next: undefined });
    else if (version !== 1 || createRevision !== revision) {
      this.#awaited.set(text, { revision, next: { version, createRevision } });
    }
  }

  finish(): string | undefined {
    for (const [key, change] of this.#awaited) this.#report(key, change);
    return this.#broken;
  }

  #report(key: string, { revision, next }: AwaitedChange): void {
    if (next !== undefined && !this.brokenKeys.has(key)) this.brokenKeys.set(key, revision);
    const shown = () => shownKey(Buffer.from(key, 'latin1'));
    this.#broken ??= `the change of the key ${shown()} at revision ${revision} does not follow from its earlier changes`;
  }
}
