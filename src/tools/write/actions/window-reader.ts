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

/**
 * Maximum number of changes that are read in all windows together. Each may cost a request for the
 * value that it has replaced.
 */
export const MAX_READ_CHANGES = 10_000;
const MAX_READ_BYTES = 64 * 1024 * 1024;

type ReadSpan = RevisionSpan & { readonly changes: readonly OriginalChange[] };

/** What the last search has read, for a caller that repeats it with the same source and keys. */
export interface WindowMemory {
  spans: readonly ReadSpan[];
}

/**
 * Reads the changes in a window: a span of revisions around the changes that the user has selected.
 * `whole-actions.ts` searches such windows for the other parts of the same actions. Kubernetes'
 * Leases and events are skipped. The reader keeps what it has read, so that a window that was
 * widened costs only its new revisions.
 */
export class WindowReader {
  readonly #source: KeySource;
  readonly #range: SourceRange;
  readonly #known: SourceRevisions;
  /** The spans of revisions that have been read, in order, with their changes. */
  readonly #spans: ReadSpan[] = [];
  readonly #remembered: readonly ReadSpan[];
  readonly #times = new Map<number, SourceChange['time']>();
  #count = 0;
  #bytes = 0;

  constructor(
    source: KeySource,
    range: SourceRange,
    known: SourceRevisions,
    memory?: WindowMemory,
  ) {
    this.#remembered = memory?.spans ?? [];
    if (memory !== undefined) memory.spans = this.#spans;
    this.#source = source;
    this.#range = range;
    this.#known = known;
  }

  /** Returns the time that is stored with a revision that has been read. */
  storedTime(revision: number): SourceChange['time'] {
    return this.#times.get(revision);
  }

  /**
   * Returns the changes in a window, or undefined if there are too many.
   * @param window if it overlaps a window that was read before, it must contain that whole window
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
    // Leases and events are skipped by their keys. They change so often that looking up their
    // previous values would cost more than reading all other changes.
    const keyFilter = (key: Buffer) => routineOfKey(key, DEFAULT_REGISTRY_PREFIX) === undefined;
    const isWanted = ({ keyValue }: SourceChange): boolean => {
      if (!keyFilter(keyValue.key)) return false;
      this.#count++;
      return !isFull();
    };
    const changes: OriginalChange[] = [];
    const keep = (batch: readonly OriginalChange[]): void => {
      for (const change of batch) {
        const { keyValue, previous, time } = change;
        changes.push(change);
        if (time !== undefined) this.#times.set(keyValue.modRevision, time);
        this.#bytes += keyValue.value.length + (previous?.value.length ?? 0);
      }
    };
    // A window that reaches the newest revision grows from search to search.
    const start = this.#remembered.find(({ from, to }) => from === span.from && to <= span.to);
    keep(start?.changes.filter(isWanted) ?? []);
    const from = (start?.to ?? span.from - 1) + 1;
    const request = { range: this.#range, from, to: span.to, acceptsLoss: true, keyFilter };
    const history = keyHistory(this.#source, request, this.#known, isWanted);
    for await (const batch of from > span.to
      ? []
      : withOrigins(history, this.#source, this.#range)) {
      keep(batch);
      if (isFull()) break;
    }
    if (!isFull()) this.#spans.push({ ...span, changes });
    return !isFull();
  }
}
