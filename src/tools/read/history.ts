import { EMPTY_BYTES } from '../../base/bytes.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import type { OperationOptions } from '../../base/operation.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { hasLog, isJoined, partsIn } from '../sources/abilities.js';
import { type OriginalChange, withOrigins } from '../sources/change-origins.js';
import { clipped, knownKey, lossesIn, reachBack } from '../sources/gaps.js';
import { type HistoryRequest, type KeyChange, keyHistory } from '../sources/key-history.js';
import type { KeySource, RevisionSpan, SourceRange, SourceRevisions } from '../sources/source.js';
import { ObjectHistory } from './object-history.js';

/** Says which keys to read the changes of. Progress is reported in revisions. */
export interface HistoryOptions extends OperationOptions {
  /** One key, or a range. With a selection it must be a prefix. */
  readonly range: SourceRange;
  /** Further limits the keys to these Kubernetes objects. */
  readonly selection?: Selection | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

interface WantedRevisions extends Pick<HistoryRequest, 'keptFrom'> {
  /** The first revision. Default: the oldest one that is left. */
  readonly from?: number | undefined;
  /** The last revision. Default: the current one. */
  readonly to?: number | undefined;
}

/** Revisions whose changes no source has. */
interface HistoryGap extends RevisionSpan {
  /**
   * Only for the history of a single key: whether it existed before these revisions and not after
   * them, and so was deleted somewhere among them.
   */
  readonly hasDeletion: boolean;
  /** False if the versions of a single key before and after them show that none is missing. */
  readonly mayHideChanges: boolean;
}

/**
 * Reads the changes of a key, a range or some Kubernetes objects, for one question. Afterwards its
 * fields say what could not be read: the compacted revisions, and the gaps between backups.
 */
export class HistoryReader {
  /** The number of changes so far. */
  count = 0;
  /** The last revision up to which the changes were read. */
  revision = 0;
  /** The changes up to this revision are gone. */
  compacted = 0;
  /**
   * The first revision whose changes are known. That is the one after `compacted`, or `compacted`
   * itself for a single key whose value at that revision is left.
   */
  knownFrom = 0;
  gaps: readonly HistoryGap[] = [];
  /** Whether the kept value of a single key shows that no wanted change of it is compacted. */
  isCompactionHarmless = false;
  /** Set if Kubernetes objects are selected. */
  readonly objects: ObjectHistory | undefined;
  readonly #options: HistoryOptions;
  readonly #isOneKey: boolean;
  /** The revision of the compaction, if it has left a value of the single key. */
  #keptAt: number | undefined;
  /** The last revisions of the gaps in which the single key was deleted. */
  readonly #deletedBy = new Set<number>();
  /** The last revisions of the gaps that hide no change of the single key. */
  readonly #bridged = new Set<number>();

  constructor(options: HistoryOptions) {
    const { range, selection, decoding = {} } = options;
    const prefix = range.key.equals(FROM_KEY_END) ? EMPTY_BYTES : range.key;
    this.#options = options;
    this.#isOneKey = range.rangeEnd.length === 0;
    this.objects = selection && new ObjectHistory(selection, prefix, decoding);
  }

  /** Yields the changes. Each has the value that it replaced. */
  async *changes(
    source: KeySource,
    { from = 0, to, keptFrom }: WantedRevisions = {},
  ): AsyncGenerator<readonly OriginalChange[]> {
    const { signal, onProgress } = this.#options;
    signal?.throwIfAborted();
    await reachBack(source, from);
    const revisions = await source.revisions();
    const total = Math.min(to ?? revisions.current, revisions.current);
    const found = this.#changes(
      source,
      revisions,
      from,
      total,
      this.#isOneKey ? undefined : keptFrom,
    );
    const progress = { step: 'reading changes', done: 0, total, isLast: false };
    try {
      for await (const changes of withOrigins(found, source, this.#options.range)) {
        signal?.throwIfAborted();
        const last = changes.at(-1);
        if (last === undefined) continue;
        this.count += changes.length;
        progress.done = last.keyValue.modRevision;
        onProgress?.({ ...progress });
        yield changes;
      }
      this.revision = total;
      // The gaps are worked out only now, because a backup may have turned out to be unreadable.
      const parts = partsIn(source, 0, revisions.current);
      const [first, last] = [parts[0]?.from ?? revisions.current + 1, parts.at(-1)?.to ?? total];
      this.compacted = isJoined(source) ? first - 1 : revisions.compacted;
      this.knownFrom = this.compacted + (this.compacted === this.#keptAt ? 0 : 1);
      const lostEnd = { from: last + 1, to: total, isGap: true, isLive: false };
      this.gaps = clipped([...parts.filter(({ isSkipped }) => !isSkipped), lostEnd], from, total)
        .filter(({ isGap }) => isGap)
        .map((gap) => ({
          from: gap.from,
          to: gap.to,
          hasDeletion: this.#deletedBy.has(gap.to),
          mayHideChanges: !this.#bridged.has(gap.to),
        }));
    } finally {
      onProgress?.({ ...progress, isLast: true });
    }
  }

  /** Yields the value that a single key had at the last compaction, then the changes since. */
  async *#changes(
    source: KeySource,
    revisions: SourceRevisions,
    from: number,
    to: number,
    keptFrom: number | undefined,
  ): AsyncGenerator<readonly KeyChange[]> {
    const { range } = this.#options;
    const { compacted } = revisions;
    const hasKeptValue = this.#isOneKey && compacted > 0 && from <= compacted;
    const kept = hasKeptValue ? await knownKey(source, range.key, compacted) : undefined;
    if (kept && kept.modRevision >= from && kept.modRevision <= to)
      yield [{ isDelete: false, keyValue: kept, previous: undefined }];
    this.#keptAt = kept && compacted;
    this.isCompactionHarmless = kept !== undefined && kept.modRevision <= from;
    const request = {
      range,
      from: Math.max(from, compacted + 1),
      to,
      keptFrom,
      knownVersion: kept,
      acceptsLoss: true,
      isWhatIsLeft: from === 0 && hasLog(source),
    };
    const gaps = this.#isOneKey ? lossesIn(revisions, from, to) : [];
    const batches =
      this.objects?.changes(source, request, revisions) ?? keyHistory(source, request, revisions);
    for await (const changes of batches) {
      // If a key has vanished within a gap, the source reports it as deleted at the gap's last
      // revision, although the real revision is unknown. The history of a single key lists only
      // real revisions. So that change is left out, and the gap is marked with `hasDeletion`
      // instead.
      const hidden = this.#isOneKey
        ? changes.find(({ gap, isDelete }) => gap && isDelete)
        : undefined;
      if (hidden === undefined) yield changes;
      else this.#deletedBy.add(hidden.keyValue.modRevision);
      for (const change of gaps.length > 0 ? changes : []) this.#bridge(gaps, unbrokenSpan(change));
    }
    const last = gaps.length > 0 ? await knownKey(source, range.key, to) : undefined;
    if (last !== undefined) this.#bridge(gaps, { from: last.modRevision + 1, to });
  }

  #bridge(gaps: readonly RevisionSpan[], known: RevisionSpan | undefined): void {
    for (const { from, to } of gaps)
      if (known !== undefined && known.from <= from && to <= known.to) this.#bridged.add(to);
  }
}

/** Returns the revisions in which a put is its key's only change, if the versions prove that. */
function unbrokenSpan({ isDelete, keyValue, previous, gap }: KeyChange): RevisionSpan | undefined {
  const isNext =
    previous?.createRevision === keyValue.createRevision &&
    previous.version + 1 === keyValue.version;
  if (isDelete || !isNext) return undefined;
  return { from: previous.modRevision + 1, to: gap?.to ?? keyValue.modRevision };
}
