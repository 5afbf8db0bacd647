import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { firstIndex } from '../../base/sorted-keys.js';
import { RegistryKeys } from '../../tools/decoding/registry-keys.js';
import { isJoined, partsIn } from '../../tools/sources/abilities.js';
import { type KeySource, prefixRange } from '../../tools/sources/source.js';
import type { TimeBounds } from '../../tools/sources/time/chronology.js';
import type { WindowMemory } from '../../tools/write/actions/window-reader.js';
import { type CountedPast, countPast } from './counted-past.js';
import type { IndexedChange } from './indexed-change.js';
import type { Span } from './page/api.js';
import { Witnesses } from './witnesses.js';

/**
 * The number of changes that are remembered of one span. If it has more, the newest are kept. Each
 * takes about 150 bytes of memory.
 */
const MAX_CHANGES = 200_000;
/** The oldest changes are dropped in batches of this size. */
const DROPPED_CHANGES = 20_000;
/** The number of cached results, see {@link Window}. */
const KEPT_WINDOWS = 2;
/**
 * If a span has more changes than can be remembered, one page of the list of changes is read from
 * only this many revisions, see {@link ChangeIndex.readEnd}.
 */
const END_REVISIONS = 20_000;

interface IndexedSpan extends Span {
  /** In the order in which they happened. */
  readonly changes: readonly IndexedChange[];
  /** Whether older changes were dropped. The first revision may then be incomplete. */
  readonly isCut: boolean;
}

/**
 * One cached result: the changes of a prefix in the revisions `from` to `to`. While the page shows
 * a running cluster, new changes are appended and `to` grows.
 */
interface Window {
  readonly prefix: KeyText;
  /** A text that every remembered key contains: `/shop` for the namespace `shop`, or else empty. */
  readonly part: string;
  from: number;
  to: number;
  /** The last revision of which changes were dropped; 0 if none were. */
  cutAt: number;
  readonly changes: IndexedChange[];
}

/**
 * The page's cache of changes without their values. The timeline and the list both read from it. It
 * remembers which keys changed in the revisions that the page has looked at, so that a live view
 * fetches only the new revisions, and opening a longer prefix fetches nothing. It has nothing to do
 * with the indexes of a store, except in {@link readOrCount}.
 */
export class ChangeIndex {
  /** For the search for whole actions, which a live view repeats. These changes have their values. */
  searched: WindowMemory = { spans: [] };
  readonly witnesses = new Witnesses();
  /** The newest revision that has been read. */
  lastRevision = 0;
  readonly #source: Pick<KeySource, 'changes'>;
  readonly #registry = new RegistryKeys();
  /** Most recently used first. */
  #windows: Window[] = [];
  /** The last result of `countPast`, with the revisions that it was asked for. */
  #counted: (Span & { readonly past: CountedPast | undefined }) | undefined;
  /** One read runs at a time, which bounds memory and the load on a cluster. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(source: Pick<KeySource, 'changes'>) {
    this.#source = source;
  }

  /** Call it when the source's history has been replaced. */
  forget(): void {
    this.#windows = [];
    this.#counted = undefined;
    this.searched = { spans: [] };
  }

  /** Drops the changes up to a compacted revision, which the page no longer shows. */
  forgetUpTo(revision: number): void {
    void this.#inTurn(async () => {
      this.#windows = this.#windows.filter(({ to }) => to > revision);
      for (const window of this.#windows) {
        const { changes } = window;
        changes.splice(
          0,
          firstIndex(changes, (change) => change.revision > revision),
        );
        window.from = Math.max(window.from, revision + 1);
      }
    });
  }

  /** Returns the namespace that an object is in, or is itself; empty for other keys. */
  namespaceOf(key: KeyText): string {
    const isNamespace = this.#registry.resourceOf(key) === 'namespaces';
    return isNamespace ? key.slice(key.lastIndexOf('/') + 1) : this.#registry.namespaceOf(key);
  }

  /**
   * Returns the time of a revision, if that revision is in the most recently used window and was
   * read from backups. Unlike a cluster, backups store a time with each change.
   */
  storedTime(revision: number): TimeBounds | undefined {
    return this.#windows[0]?.changes.findLast((change) => change.revision === revision)?.time;
  }

  /**
   * Returns the changes of a prefix in a span. If there are too many, the oldest are left out.
   * @param namespace empty for all keys
   */
  read(prefix: KeyText, span: Span, signal: AbortSignal, namespace = ''): Promise<IndexedSpan> {
    return this.#inTurn(() => this.#read(prefix, span, signal, namespace));
  }

  /**
   * Like {@link read}, for one page of the list of changes. If the span has more changes than can
   * be remembered, only the {@link END_REVISIONS} revisions up to `last` are read.
   * @param last the newest revision on that page of the list
   */
  readEnd(
    prefix: KeyText,
    span: Span,
    last: number,
    signal: AbortSignal,
    namespace = '',
  ): Promise<IndexedSpan> {
    const end = this.#endOf(prefix + namespace, span, Math.min(last, span.to));
    return this.read(prefix, end ?? span, signal, namespace);
  }

  /**
   * Like {@link read}, for the timeline, which needs only numbers of changes. If the span has more
   * changes than can be remembered, `read` leaves out the oldest. This method instead takes the
   * numbers for the older part from the index files of a store of backups, if there are enough of
   * them (`counted-past.ts`). Routine keys, such as heartbeats, are left out of those numbers.
   */
  readOrCount(
    prefix: KeyText,
    span: Span,
    signal: AbortSignal,
    namespace = '',
  ): Promise<IndexedSpan> {
    return this.#inTurn(async () => {
      const end = this.#endOf(prefix + namespace, span, span.to);
      const past = end && (await this.#countedPast({ from: span.from, to: end.from - 1 }, signal));
      if (past === undefined) return this.#read(prefix, span, signal, namespace);
      const recent = await this.#read(
        prefix,
        { from: past.to + 1, to: span.to },
        signal,
        namespace,
      );
      if (recent.isCut) return recent;
      const changes = past.changes
        .filter(({ revision }) => revision >= span.from)
        .concat(recent.changes);
      return {
        from: Math.max(span.from, past.from),
        to: span.to,
        changes,
        isCut: past.from > span.from,
      };
    });
  }

  /**
   * If a span certainly has more changes than can be remembered, returns the {@link END_REVISIONS}
   * revisions up to `last`. Otherwise returns undefined. Without reading the span, that is certain
   * only if all keys are wanted and there is no gap, because then every revision has at least one
   * change.
   * @param filter the chosen prefix and namespace; empty if all keys are wanted
   */
  #endOf(filter: string, span: Span, last: number): Span | undefined {
    if (filter !== '' || span.to - span.from < MAX_CHANGES + DROPPED_CHANGES) return undefined;
    const from = Math.max(span.from, last - END_REVISIONS);
    return partsIn(this.#source, from, last).some(({ isGap }) => isGap)
      ? undefined
      : { from, to: last };
  }

  async #countedPast(span: Span, signal: AbortSignal): Promise<CountedPast | undefined> {
    if (!isJoined(this.#source)) return undefined;
    const known = this.#counted;
    // A live view of "the last 14 days" asks again and again, with both ends a little later. The
    // earlier counts are used until an end has moved far.
    const isNear = (end: keyof Span): boolean =>
      known !== undefined && known[end] <= span[end] && span[end] - known[end] < MAX_CHANGES / 2;
    if (isNear('from') && isNear('to')) return known?.past;
    const past = await countPast(this.#source, span, signal);
    this.#counted = { ...span, past };
    return past;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = Promise.allSettled([result]);
    return result;
  }

  async #read(
    prefix: KeyText,
    { from, to }: Span,
    signal: AbortSignal,
    namespace: string,
  ): Promise<IndexedSpan> {
    signal.throwIfAborted();
    if (from > to) return { from, to, changes: [], isCut: false };
    // A window remembers every key that contains `/NAMESPACE`, and the exact test for the namespace
    // is made only at the end of this method. The exact test needs Kubernetes' registry prefix, and
    // a prefix other than `/registry/` is recognised only after several keys have been seen.
    const part = namespace && `/${namespace}`;
    const serves = (each: Window): boolean =>
      prefix.startsWith(each.prefix) &&
      part.startsWith(each.part) &&
      each.from <= from &&
      from <= each.to + 1 &&
      // A window that has dropped old changes of this span is still used, unless a new read could
      // keep more of them. That is so only if fewer keys are wanted now, or the span ends earlier.
      (each.cutAt < from || (each.prefix === prefix && each.part === part && each.to <= to));
    const window = this.#windows.find(serves) ?? {
      prefix,
      part,
      from,
      to: from - 1,
      cutAt: 0,
      changes: [],
    };
    const others = this.#windows.filter((each) => each !== window);
    this.#windows = [window, ...others].slice(0, KEPT_WINDOWS);
    try {
      if (window.to < to) await this.#extend(window, to, signal);
    } catch (error) {
      this.#windows = this.#windows.filter((each) => each !== window);
      throw error;
    }
    const changes = window.changes.filter(
      ({ revision, key }) =>
        revision >= from &&
        revision <= to &&
        key.startsWith(prefix) &&
        (namespace === '' || (key.includes(part) && this.namespaceOf(key) === namespace)),
    );
    return { from: Math.max(from, window.cutAt), to, changes, isCut: window.cutAt >= from };
  }

  async #extend(window: Window, to: number, signal: AbortSignal): Promise<void> {
    const { prefix, part, changes } = window;
    const range = prefixRange(keyBytes(prefix));
    // The first read of a window may be long, so it is aborted when the browser stops waiting. A
    // later read only adds a few revisions, and is always finished, because a failure would discard
    // the whole window.
    const isNew = changes.length === 0;
    // If all keys are wanted and there is no gap, every revision has at least one change. The
    // revisions after `skipped` then fill the window by themselves, so the older ones are not read.
    const skipped = to - MAX_CHANGES - DROPPED_CHANGES;
    const hasGap = partsIn(this.#source, skipped, to).some(({ isGap }) => isGap);
    if (isNew && prefix + part === '' && skipped > window.to && !hasGap)
      window.to = window.cutAt = skipped;
    const request = { range, from: window.to + 1, to, acceptsLoss: true };
    for await (const batch of this.#source.changes(request)) {
      if (isNew) signal.throwIfAborted();
      this.witnesses.add(batch);
      for (const { isDelete, keyValue, time } of batch) {
        const key = keyText(keyValue.key);
        this.#registry.learn(key);
        if (key.includes(part))
          changes.push({ revision: keyValue.modRevision, key, isDelete, time });
        if (changes.length < MAX_CHANGES + DROPPED_CHANGES) continue;
        window.cutAt = changes.splice(0, DROPPED_CHANGES).at(-1)?.revision ?? 0;
      }
    }
    window.to = to;
    this.lastRevision = Math.max(this.lastRevision, to);
  }
}
