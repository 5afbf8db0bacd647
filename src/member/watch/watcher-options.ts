import type { KeyText } from '../../base/bytes.js';

/** The options of a watcher, decoded from the client's request. */
export interface WatcherOptions {
  readonly key: KeyText;
  /**
   * `'key'` means only the key itself. Otherwise the range starts at `key` and ends before `end`.
   * If `end` is undefined, the range has no upper bound.
   */
  readonly range: 'key' | { readonly end: KeyText | undefined };
  /** First revision to send, or 0 to send only future changes. */
  readonly startRevision: number;
  readonly excludesPuts: boolean;
  readonly excludesDeletes: boolean;
  readonly wantsPreviousValues: boolean;
  /** Whether large responses may be split. */
  readonly wantsFragments: boolean;
  readonly wantsProgress: boolean;
}

/**
 * Returns a number that identifies the form in which a watcher gets events: with or without
 * previous values, with or without puts, and with or without deletions.
 */
export function variantOf(options: WatcherOptions): number {
  return (
    (options.wantsPreviousValues ? 1 : 0) |
    (options.excludesPuts ? 2 : 0) |
    (options.excludesDeletes ? 4 : 0)
  );
}
