/** Data that a stream has not sent yet: message bytes, then trailers. */
export class SendQueue {
  /** Header block that ends the stream after the data; undefined if the call continues. */
  trailers: Buffer | undefined;
  /** Whether the data counts towards the connection's memory. */
  readonly isCounted: boolean;
  readonly #pieces: Buffer[] = [];
  #first = 0;
  #offset = 0;
  #bytes = 0;

  constructor(isCounted: boolean) {
    this.isCounted = isCounted;
  }

  /** Message bytes in the queue, including prefixes. */
  get bytes(): number {
    return this.#bytes;
  }

  push(piece: Buffer): void {
    if (piece.length === 0) return;
    this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  /** Removes the next `count` bytes, at most {@link bytes}, and passes them to `append`. */
  shift(count: number, append: (piece: Buffer, start: number, end: number) => void): void {
    let rest = count;
    while (rest > 0) {
      const piece = this.#pieces[this.#first];
      if (piece === undefined) throw new RangeError('more octets than are queued');
      const end = Math.min(piece.length, this.#offset + rest);
      append(piece, this.#offset, end);
      rest -= end - this.#offset;
      this.#offset = end;
      if (end < piece.length) continue;
      this.#offset = 0;
      this.#first++;
    }
    this.#bytes -= count;
    // Remove the sent pieces only when they make up half of the list, because removing them shifts
    // all remaining pieces.
    if (this.#first * 2 < this.#pieces.length) return;
    this.#pieces.splice(0, this.#first);
    this.#first = 0;
  }
}
