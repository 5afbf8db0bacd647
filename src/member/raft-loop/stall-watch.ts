/** The disk operations that a member waits for. Each is a new object, or undefined if none runs. */
export interface DiskWaits {
  /** The write of the log. */
  readonly writing: object | undefined;
  /** The commit or installation that keeps entries from being applied. */
  readonly applyPause: object | undefined;
}

/**
 * Detects a disk that hangs. It counts looks instead of time, so that a pause of the whole process
 * is not blamed on the disk.
 */
export class StallWatch {
  #last: DiskWaits = { writing: undefined, applyPause: undefined };
  #writeLooks = 0;
  #applyLooks = 0;

  /** Like the last result of {@link look}, but only for the write of the log. */
  get writeLooks(): number {
    return this.#writeLooks;
  }

  /** Returns for how many intervals between looks a single operation has been running. */
  look({ writing, applyPause }: DiskWaits): number {
    const last = this.#last;
    this.#writeLooks = writing !== undefined && writing === last.writing ? this.#writeLooks + 1 : 0;
    this.#applyLooks =
      applyPause !== undefined && applyPause === last.applyPause ? this.#applyLooks + 1 : 0;
    this.#last = { writing, applyPause };
    return Math.max(this.#writeLooks, this.#applyLooks);
  }
}
