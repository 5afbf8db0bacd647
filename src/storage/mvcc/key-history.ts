/** Receives a change of a key. Returns whether it wants more. */
export type ChangeVisitor = (main: number, sub: number, isTombstone: boolean) => boolean;

/** The revisions of a key from its creation to its deletion. */
export class Generation {
  /** Main revision of the first put, or 0 while the generation is empty. */
  created: number;
  /** Number of changes, including compacted ones. */
  version: number;
  /** Pairs of main and sub revision in ascending order. */
  revisions: number[];

  constructor(created = 0, version = 0, revisions: number[] = []) {
    this.created = created;
    this.version = version;
    this.revisions = revisions;
  }

  get isEmpty(): boolean {
    return this.revisions.length === 0;
  }

  /** Main revision of the last change. The generation must not be empty. */
  get lastMain(): number {
    return this.revisions[this.revisions.length - 2] as number;
  }

  append(main: number, sub: number): void {
    if (this.revisions.length === 0) {
      this.created = main;
    }
    this.revisions.push(main, sub);
    this.version++;
  }

  /** Returns the position of the newest revision whose main revision is <= `atRevision`, or -1. */
  positionAt(atRevision: number): number {
    const { revisions } = this;
    let low = 0;
    let high = revisions.length >>> 1;
    // Most reads ask for the newest revision.
    if (high > 0 && (revisions[2 * high - 2] as number) <= atRevision) return high - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((revisions[2 * middle] as number) <= atRevision) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return low - 1;
  }

  /**
   * Stores the revision visible at `atRevision` in `found`. Returns false if this generation has no
   * such revision.
   */
  find(atRevision: number, found: VisibleRevision): boolean {
    const position = this.positionAt(atRevision);
    if (position < 0) return false;
    const { revisions } = this;
    found.main = revisions[2 * position] as number;
    found.sub = revisions[2 * position + 1] as number;
    found.created = this.created;
    found.version = this.version - (revisions.length / 2 - position - 1);
    return true;
  }

  /** Whether the generation contains the revision (main, sub). */
  has(main: number, sub: number): boolean {
    const { revisions } = this;
    for (let i = lowestFrom(revisions, main); revisions[i] === main; i += 2) {
      if (revisions[i + 1] === sub) return true;
    }
    return false;
  }

  /** Visits the changes from revision `from` on. Returns false if `visit` did. */
  visitFrom(from: number, isClosed: boolean, visit: ChangeVisitor): boolean {
    const { revisions } = this;
    for (let i = lowestFrom(revisions, from); i < revisions.length; i += 2) {
      const isTombstone = isClosed && i === revisions.length - 2;
      if (!visit(revisions[i] as number, revisions[i + 1] as number, isTombstone)) return false;
    }
    return true;
  }

  /**
   * Removes all revisions older than the revision visible at `atRevision`. Returns false if no
   * revision is visible there.
   */
  forgetBefore(atRevision: number): boolean {
    const position = this.positionAt(atRevision);
    if (position > 0) {
      this.revisions = this.revisions.slice(2 * position);
    }
    return position >= 0;
  }
}

/** The result of a lookup. The caller passes the object in, so that lookups allocate no memory. */
export class VisibleRevision {
  main = 0;
  sub = 0;
  created = 0;
  version = 0;
}

/**
 * A key with any number of revisions, divided into generations as in etcd
 * (server/storage/mvcc/key_index.go). A generation starts with a put and ends with a deletion (a
 * tombstone), after which a new, empty generation is opened.
 *
 * The object itself is the open generation, so finding the newest revision needs fewer memory
 * accesses. With many keys, memory accesses take most of the lookup time.
 */
export class KeyHistory extends Generation {
  /** The generations that ended with a deletion, oldest first. Undefined if there are none. */
  #closed: Generation[] | undefined;

  /** Creates a history that contains only a tombstone. */
  static ofTombstone(main: number, sub: number): KeyHistory {
    const history = new KeyHistory();
    history.#closed = [new Generation(0, 1, [main, sub])];
    return history;
  }

  /** Creates a history from its {@link generations}, and takes over their arrays. */
  static of(closed: Generation[], open: Generation): KeyHistory {
    const history = new KeyHistory(open.created, open.version, open.revisions);
    if (closed.length > 0) history.#closed = closed;
    return history;
  }

  /** All generations, oldest first. The last is the open generation. */
  get generations(): readonly Generation[] {
    return [...(this.#closed ?? []), this];
  }

  /** Whether the newest change is a put. */
  get isLive(): boolean {
    return !this.isEmpty;
  }

  /**
   * Stores the revision visible at `atRevision` in `found`. Returns false if the key did not exist
   * then.
   */
  lookUp(atRevision: number, found: VisibleRevision): boolean {
    if (this.find(atRevision, found)) return true;
    const closed = this.#closed ?? [];
    for (let i = closed.length - 1; i >= 0; i--) {
      const generation = closed[i] as Generation;
      if (generation.lastMain <= atRevision) return false;
      if (generation.find(atRevision, found)) return true;
    }
    return false;
  }

  /** Visits the changes from revision `from` on, the newest generation first. */
  visitChanges(from: number, visit: ChangeVisitor): void {
    if (!this.visitFrom(from, false, visit)) return;
    const closed = this.#closed ?? [];
    for (let i = closed.length - 1; i >= 0; i--) {
      const generation = closed[i] as Generation;
      if (generation.lastMain < from || !generation.visitFrom(from, true, visit)) return;
    }
  }

  /** Adds a tombstone and closes the open generation. Returns false if the key does not exist. */
  tombstone(main: number, sub: number): boolean {
    if (this.isEmpty) return false;
    this.append(main, sub);
    this.#closed ??= [];
    this.#closed.push(new Generation(this.created, this.version, this.revisions));
    this.created = 0;
    this.version = 0;
    this.revisions = [];
    return true;
  }

  /**
   * Removes the revisions that a compaction at `atRevision` discards. Returns whether a revision at
   * or below `atRevision` is left; the backend must then keep its row.
   *
   * A tombstone exactly at `atRevision` is kept, so that a watch from that revision still receives
   * the deletion. A later compaction removes it.
   */
  compact(atRevision: number): boolean {
    const kept = this.#closed?.filter(({ lastMain }) => lastMain >= atRevision) ?? [];
    this.#closed = kept.length === 0 ? undefined : kept;
    const isOpenRetained = this.forgetBefore(atRevision);
    // Trim every kept generation, not just the first. If the key was deleted and created again at
    // `atRevision`, later generations also contain revisions at `atRevision`.
    const areRetained = kept.map((generation) => generation.forgetBefore(atRevision));
    return areRetained[0] ?? isOpenRetained;
  }

  /** Whether no revision is left, so that the key can be removed from the index. */
  get isGone(): boolean {
    return this.#closed === undefined && this.isEmpty;
  }

  /** Returns the only revision if the history consists of one put, and undefined otherwise. */
  get single(): SingleRevision | undefined {
    if (this.#closed !== undefined || this.revisions.length !== 2) return undefined;
    const [main, sub] = this.revisions as [number, number];
    return new SingleRevision(main, sub, this.created, this.version);
  }

  /** Whether the history contains the revision (main, sub). */
  contains(main: number, sub: number): boolean {
    return this.generations.some((generation) => generation.has(main, sub));
  }
}

/** A key with only one revision: it was put once, or all its earlier revisions were compacted. */
export class SingleRevision {
  readonly main: number;
  readonly sub: number;
  /** Main revision of the first put in the generation. */
  readonly created: number;
  /** Number of puts in the generation, including compacted ones. */
  readonly version: number;

  constructor(main: number, sub: number, created: number, version: number) {
    this.main = main;
    this.sub = sub;
    this.created = created;
    this.version = version;
  }

  toHistory(): KeyHistory {
    return new KeyHistory(this.created, this.version, [this.main, this.sub]);
  }
}

/**
 * A key with only one put and its deletion; earlier puts may have been compacted. It takes far less
 * memory than a {@link KeyHistory}, which matters when many keys are deleted at once.
 */
export class DeletedRevision {
  readonly last: SingleRevision;
  /** Revision of the tombstone. */
  readonly main: number;
  readonly sub: number;

  constructor(last: SingleRevision, main: number, sub: number) {
    this.last = last;
    this.main = main;
    this.sub = sub;
  }

  toHistory(): KeyHistory {
    const history = this.last.toHistory();
    history.tombstone(this.main, this.sub);
    return history;
  }
}

/** Returns the array index of the first pair whose main revision is >= `main`. */
function lowestFrom(revisions: readonly number[], main: number): number {
  let low = 0;
  let high = revisions.length >>> 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((revisions[2 * middle] as number) < main) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return 2 * low;
}
