import { EMPTY_BYTES } from '../../base/bytes.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import type { OperationOptions } from '../../base/operation.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { type OriginalChange, withOrigins } from '../sources/change-origins.js';
import { type KeyChange, keyHistory } from '../sources/key-history.js';
import {
  type KeySource,
  keyAt,
  type SourceRange,
  type SourceRevisions,
} from '../sources/source.js';
import { ObjectHistory } from './object-history.js';

/** The progress counts the revisions of one source. */
export interface HistoryOptions extends OperationOptions {
  /** One key, or a range. With a selection it must be a prefix. */
  readonly range: SourceRange;
  /** Further limits the keys to these Kubernetes objects. */
  readonly selection?: Selection | undefined;
  readonly decoding?: DecodeOptions | undefined;
  /** The revision up to which no source has the changes. Default: that of the first source. */
  readonly compacted?: number | undefined;
}

/** What to read of one source. */
export interface HistoryPart {
  /** The first revision. Default: the oldest one that is left. */
  readonly from?: number | undefined;
  /** The last revision. Default: the current one. */
  readonly to?: number | undefined;
}

/** Revisions that a compaction removed between two sources. */
export interface HistoryGap {
  readonly from: number;
  readonly to: number;
  /** Whether the single key existed before these revisions, and not after them. */
  readonly hasDeletion: boolean;
}

/** Reads the changes of keys from sources that follow each other, such as a row of backups. */
export class HistoryReader {
  /** The number of changes so far. */
  count = 0;
  /** The last revision that was covered. */
  revision = 0;
  /** The changes up to this revision are gone. Undefined until a source has been read. */
  compacted: number | undefined;
  readonly gaps: HistoryGap[] = [];
  /** Set if Kubernetes objects are selected. */
  readonly objects: ObjectHistory | undefined;
  readonly #options: HistoryOptions;
  readonly #isOneKey: boolean;
  /** Whether the single key exists after the changes so far. */
  #exists = false;

  constructor(options: HistoryOptions) {
    const { range, selection, decoding = {} } = options;
    const prefix = range.key.equals(FROM_KEY_END) ? EMPTY_BYTES : range.key;
    this.#options = options;
    this.#isOneKey = range.rangeEnd.length === 0;
    this.compacted = options.compacted;
    this.objects = selection && new ObjectHistory(selection, prefix, decoding);
  }

  /** Yields the changes in the next source. Each has the value that it replaced. */
  async *changes(
    source: KeySource,
    { from = 0, to }: HistoryPart = {},
  ): AsyncGenerator<readonly OriginalChange[]> {
    const { signal, onProgress } = this.#options;
    signal?.throwIfAborted();
    const revisions = await source.revisions();
    const total = Math.min(to ?? revisions.current, revisions.current);
    const found = this.#changes(source, revisions, from, to);
    const progress = { step: 'reading changes', done: 0, total, isLast: false };
    try {
      for await (const changes of withOrigins(found, source, this.#options.range)) {
        signal?.throwIfAborted();
        const last = changes.at(-1);
        if (last === undefined) continue;
        this.count += changes.length;
        this.#exists = !last.isDelete;
        progress.done = last.keyValue.modRevision;
        onProgress?.({ ...progress });
        yield changes;
      }
      this.revision = total;
    } finally {
      onProgress?.({ ...progress, isLast: true });
    }
  }

  /** Yields the value that a single key had at the last compaction, then the changes since. */
  async *#changes(
    source: KeySource,
    revisions: SourceRevisions,
    from: number,
    to: number | undefined,
  ): AsyncGenerator<readonly KeyChange[]> {
    const { range } = this.#options;
    const { compacted } = revisions;
    this.compacted ??= compacted;
    if (compacted > 0 && from <= compacted) {
      const keyValue = this.#isOneKey ? await keyAt(source, range.key, compacted) : undefined;
      const first = Math.max(from, this.compacted + 1);
      const last = Math.min(compacted, to ?? compacted);
      const hasDeletion = this.#isOneKey && this.#exists && !keyValue && last === compacted;
      if (first <= last) this.gaps.push({ from: first, to: last, hasDeletion });
      this.#exists = keyValue !== undefined;
      const isWanted = keyValue && keyValue.modRevision >= from && keyValue.modRevision <= last;
      if (isWanted) yield [{ isDelete: false, keyValue, previous: undefined }];
    }
    const request = { range, from: Math.max(from, compacted + 1), to };
    yield* this.objects?.changes(source, request, revisions) ??
      keyHistory(source, request, revisions);
  }
}
