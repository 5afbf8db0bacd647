/** Something that a salvaged state lacks, or may lack. */
export interface Loss {
  /** Name for scripts. */
  readonly id:
    | 'entries'
    | 'later-writes'
    | 'peers'
    | 'revisions'
    | 'authentication'
    | 'leases'
    | 'unconfirmed-backup'
    | 'v2-store';
  readonly text: string;
}

/** Collects what a salvaged state lacks. */
export class Losses {
  readonly all: Loss[] = [];
  /** Keys that may have a value that no client was told, or a stale one. */
  readonly uncertainKeys = new Set<string>();
  readonly #ids = new Set<Loss['id']>();
  #exactRevision = Number.POSITIVE_INFINITY;

  /** Every key whose last change is at or before this revision is right, unless it is uncertain. */
  get exactRevision(): number {
    return this.#exactRevision;
  }

  /** Whether changes of keys may be missing. */
  get hasLostChanges(): boolean {
    return this.#exactRevision !== Number.POSITIVE_INFINITY;
  }

  copy(): Losses {
    const copy = new Losses();
    for (const { id, text } of this.all) copy.add(id, text, this.#exactRevision);
    for (const key of this.uncertainKeys) copy.uncertainKeys.add(key);
    return copy;
  }

  has(id: Loss['id']): boolean {
    return this.#ids.has(id);
  }

  /** @param exactRevision the last revision that the loss does not affect */
  add(id: Loss['id'], text: string, exactRevision = Number.POSITIVE_INFINITY): void {
    this.all.push({ id, text });
    this.#ids.add(id);
    this.#exactRevision = Math.min(this.#exactRevision, Math.max(0, exactRevision));
  }
}

/** Formats a range such as `entry 3` or `entries 3 to 7`. */
export function rangeText(one: string, many: string, from: number, to: number): string {
  return from === to ? `${one} ${from}` : `${many} ${from} to ${to}`;
}
