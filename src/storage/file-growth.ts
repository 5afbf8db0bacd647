/** Tells the readers of a file that is still being written how far they may read. */
export class FileGrowth {
  /** About how long the file will be; 0 if that is unknown. */
  expectedBytes = 0;
  #bytes = 0;
  #isComplete = false;
  #failure: { readonly error: unknown } | undefined;
  #waiting: (() => void)[] = [];

  /** Returns the growth of a file that is complete. */
  static complete(bytes: number): FileGrowth {
    const growth = new FileGrowth();
    growth.expectedBytes = bytes;
    growth.grow(bytes);
    growth.end();
    return growth;
  }

  /** @param bytes the length that has been written */
  grow(bytes: number): void {
    this.#bytes = bytes;
    this.#wake();
  }

  end(): void {
    this.#isComplete = true;
    this.#wake();
  }

  /** Stops the readers, even if the file is complete. */
  fail(error: unknown): void {
    this.#failure ??= { error };
    this.#wake();
  }

  /**
   * Waits until the file has this length, and returns it. Returns less only if the file ends before.
   * @throws the error of {@link fail}
   */
  async reach(bytes: number): Promise<number> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure.error;
      if (this.#bytes >= bytes || this.#isComplete) return Math.min(bytes, this.#bytes);
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
