import type { KeyText } from '../../base/bytes.js';
import type { TimeBounds } from '../../tools/sources/time/chronology.js';

/** A change without its value, as the page's `ChangeIndex` remembers it. */
export interface IndexedChange {
  readonly revision: number;
  readonly key: KeyText;
  readonly isDelete: boolean;
  /** Set if the time is stored with the change. */
  readonly time: TimeBounds | undefined;
  /**
   * Set if the entry comes from the index of a file of stored changes. It then stands for all
   * changes of its key from `counted.from` up to `revision`.
   */
  readonly counted?: Readonly<Record<'from' | 'writes' | 'deletions', number>>;
}

export function countsOf({
  isDelete,
  counted,
}: IndexedChange): Record<'writes' | 'deletions', number> {
  return counted ?? { writes: Number(!isDelete), deletions: Number(isDelete) };
}
