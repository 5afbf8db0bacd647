const PREFIX_LENGTH = 5;
const MAX_MESSAGE_LENGTH = 16 * 1024 * 1024;
const FIELD_CREATED = 3;
const FIELD_CANCELED = 4;
const FIELD_EVENTS = 11;

/**
 * Counts the messages of one stream, and the events in WatchResponse messages, without decoding
 * them completely. Messages may arrive in pieces of any size.
 */
export class MessageCounter {
  /** Buffer that collects a message that has not arrived completely. */
  #partial = Buffer.alloc(0);
  #partialLength = 0;
  #messages = 0;
  #created = 0;
  #events = 0;

  add(bytes: Buffer, start: number, end: number): void {
    if (this.#partialLength === 0) {
      this.#keep(bytes, this.#countAll(bytes, start, end), end);
      return;
    }
    this.#keep(bytes, start, end);
    const length = this.#partialLength;
    const position = this.#countAll(this.#partial, 0, length);
    if (position === 0) return;
    this.#partial.copyWithin(0, position, length);
    this.#partialLength = length - position;
  }

  /** Counts complete messages. Returns the position after the last one. */
  #countAll(bytes: Buffer, start: number, end: number): number {
    let position = start;
    while (end - position >= PREFIX_LENGTH) {
      const length = bytes.readUInt32BE(position + 1);
      if (length > MAX_MESSAGE_LENGTH) throw new Error(`watch response of ${length} octets`);
      const next = position + PREFIX_LENGTH + length;
      if (next > end) break;
      this.#messages += 1;
      this.#count(bytes, position + PREFIX_LENGTH, next);
      position = next;
    }
    return position;
  }

  #keep(bytes: Buffer, start: number, end: number): void {
    const length = this.#partialLength + end - start;
    if (length > this.#partial.length) {
      const larger = Buffer.allocUnsafeSlow(2 * length);
      this.#partial.copy(larger, 0, 0, this.#partialLength);
      this.#partial = larger;
    }
    bytes.copy(this.#partial, this.#partialLength, start, end);
    this.#partialLength = length;
  }

  /** Returns the number of messages received since the last call. */
  takeMessages(): number {
    const count = this.#messages;
    this.#messages = 0;
    return count;
  }

  /** Returns the number of watchers confirmed since the last call. */
  takeCreated(): number {
    const count = this.#created;
    this.#created = 0;
    return count;
  }

  /** Returns the number of events received since the last call. */
  takeEvents(): number {
    const count = this.#events;
    this.#events = 0;
    return count;
  }

  #count(bytes: Buffer, start: number, end: number): void {
    let position = start;
    while (position < end) {
      const tag = bytes.readUInt8(position++);
      const field = tag >> 3;
      if (field === FIELD_CANCELED) throw new Error('a watcher was cancelled');
      if (field === FIELD_CREATED) this.#created += 1;
      if (field === FIELD_EVENTS) this.#events += 1;
      let value = 0;
      let factor = 1;
      for (;;) {
        const byte = bytes.readUInt8(position++);
        value += (byte & 0x7f) * factor;
        if (byte < 0x80) break;
        factor *= 128;
      }
      if ((tag & 7) === 2) position += value;
    }
    if (position !== end) throw new Error('malformed watch response');
  }
}
