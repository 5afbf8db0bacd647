import type { KeyText } from '../../../base/bytes.js';
import type { LiveEntry } from './live-entries.js';

/** A key that differs between two databases. */
export type KeyDifference<Entry extends LiveEntry = LiveEntry> =
  | { readonly kind: 'added'; readonly key: KeyText; readonly after: Entry }
  | { readonly kind: 'removed'; readonly key: KeyText; readonly before: Entry }
  | {
      readonly kind: 'changed';
      readonly key: KeyText;
      readonly before: Entry;
      readonly after: Entry;
    };

export interface DiffOptions {
  /**
   * Whether keys with the same value and lease count as different if their revisions or versions
   * differ. Default: false, because a copy in another cluster has different revisions.
   */
  readonly comparesRevisions?: boolean;
}

/** Compares two sorted lists of keys. Yields the differences in key order. */
export async function* differences<Entry extends LiveEntry>(
  before: AsyncIterable<Entry>,
  after: AsyncIterable<Entry>,
  { comparesRevisions = false }: DiffOptions = {},
): AsyncGenerator<KeyDifference<Entry>> {
  const left = before[Symbol.asyncIterator]();
  const right = after[Symbol.asyncIterator]();
  try {
    // Do not start both reads at the same time, because each may need a lot of memory.
    let a: Entry | undefined = (await left.next()).value;
    let b: Entry | undefined = (await right.next()).value;
    while (a !== undefined || b !== undefined) {
      if (b === undefined || (a !== undefined && a.key < b.key)) {
        if (a === undefined) return;
        yield { kind: 'removed', key: a.key, before: a };
        a = (await left.next()).value;
      } else if (a === undefined || b.key < a.key) {
        yield { kind: 'added', key: b.key, after: b };
        b = (await right.next()).value;
      } else {
        if (!isSame(a, b, comparesRevisions)) {
          yield { kind: 'changed', key: a.key, before: a, after: b };
        }
        a = (await left.next()).value;
        b = (await right.next()).value;
      }
    }
  } finally {
    await left.return?.();
    await right.return?.();
  }
}

function isSame(a: LiveEntry, b: LiveEntry, comparesRevisions: boolean): boolean {
  if (a.lease !== b.lease || a.valueHash !== b.valueHash) return false;
  return (
    !comparesRevisions ||
    (a.modRevision === b.modRevision &&
      a.createRevision === b.createRevision &&
      a.version === b.version)
  );
}
