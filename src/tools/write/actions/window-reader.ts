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
 * Reads the changes in windows of revisions, without Kubernetes' Leases and events. A window that has
 * grown costs only its new revisions.
 */
export class WindowReader {
  readonly #source: KeySource;
  readonly #range: SourceRange;
  readonly #known: SourceRevisions;
  /** What has been read, in order. */
  readonly #pieces: (RevisionSpan & { readonly changes: readonly OriginalChange[] })[] = [];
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
   * @param window contains each earlier one that it overlaps
   */
  async read({ from, to }: RevisionSpan): Promise<OriginalChange[] | undefined> {
    const within = () => this.#pieces.filter((piece) => from <= piece.from && piece.to <= to);
    let next = from;
    for (const piece of [...within(), { from: to + 1, to }]) {
      if (next < piece.from && !(await this.#add({ from: next, to: piece.from - 1 })))
        return undefined;
      next = piece.to + 1;
    }
    this.#pieces.sort((a, b) => a.from - b.from);
    return within().flatMap(({ changes }) => changes);
  }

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
    this.#pieces.push({ ...span, changes });
    return true;
  }
}
