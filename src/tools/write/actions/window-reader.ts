import { DEFAULT_REGISTRY_PREFIX } from '../../decoding/object-key.js';
import { routineOfKey } from '../../decoding/routine-changes.js';
import { type OriginalChange, withOrigins } from '../../sources/change-origins.js';
import { keyHistory } from '../../sources/key-history.js';
import type {
  KeySource,
  RevisionSpan,
  SourceChange,
  SourceRange,
  SourceRevisions,
} from '../../sources/source.js';

/** Maximum number of changes that are read around those of interest. Each may cost a request. */
export const MAX_READ_CHANGES = 10_000;
const MAX_READ_BYTES = 64 * 1024 * 1024;

/**
 * Reads the changes in windows of revisions for `whole-actions.ts`, without Kubernetes' Leases and
 * events. It keeps what it has read, so that a window that was widened costs only its new revisions.
 */
export class WindowReader {
  readonly #source: KeySource;
  readonly #range: SourceRange;
  readonly #known: SourceRevisions;
  /** The spans of revisions that have been read, in order, with their changes. */
  readonly #spans: (RevisionSpan & { readonly changes: readonly OriginalChange[] })[] = [];
  readonly #times = new Map<number, SourceChange['time']>();
  #count = 0;
  #bytes = 0;

  constructor(source: KeySource, range: SourceRange, known: SourceRevisions) {
    this.#source = source;
    this.#range = range;
    this.#known = known;
  }

  /** Returns the time that is stored with a revision that has been read. */
  storedTime(revision: number): SourceChange['time'] {
    return this.#times.get(revision);
  }

  /**
   * Returns undefined if there are too many changes.
   * @param window if it overlaps a window that was read before, it must contain all of that
   */
  async read({ from, to }: RevisionSpan): Promise<OriginalChange[] | undefined> {
    const within = () => this.#spans.filter((span) => from <= span.from && span.to <= to);
    let next = from;
    for (const span of [...within(), { from: to + 1, to }]) {
      if (next < span.from && !(await this.#add({ from: next, to: span.from - 1 })))
        return undefined;
      next = span.to + 1;
    }
    this.#spans.sort((a, b) => a.from - b.from);
    return within().flatMap(({ changes }) => changes);
  }

  /** Reads a span. Returns false if that exceeds the limits. */
  async #add(span: RevisionSpan): Promise<boolean> {
    const isFull = (): boolean => this.#count > MAX_READ_CHANGES || this.#bytes > MAX_READ_BYTES;
    // Looking up what each heartbeat has replaced would cost more than all the rest.
    const keyFilter = (key: Buffer) => routineOfKey(key, DEFAULT_REGISTRY_PREFIX) === undefined;
    const isWanted = ({ keyValue, time }: SourceChange): boolean => {
      if (!keyFilter(keyValue.key)) return false;
      if (time !== undefined) this.#times.set(keyValue.modRevision, time);
      this.#count++;
      return !isFull();
    };
    const request = { range: this.#range, ...span, acceptsLoss: true, keyFilter };
    const history = keyHistory(this.#source, request, this.#known, isWanted);
    const changes: OriginalChange[] = [];
    for await (const batch of withOrigins(history, this.#source, this.#range)) {
      for (const change of batch) {
        changes.push(change);
        this.#bytes += change.keyValue.value.length + (change.previous?.value.length ?? 0);
      }
      if (isFull()) return false;
    }
    this.#spans.push({ ...span, changes });
    return true;
  }
}
