import type { Message } from '../../raft/types.js';

/** Estimated memory overhead of a message or entry, excluding its data, in bytes. */
const MESSAGE_BYTES = 64;
/** Unused slots are trimmed from the array after this many messages have been removed. */
const MAX_HOLES = 1024;

/** Queue of messages to send, bounded by number and size. */
export class MessageQueue {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  #messages: (Message | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get length(): number {
    return this.#messages.length - this.#head;
  }

  /** Returns false if the queue is full. An empty queue accepts any message, whatever its size. */
  push(message: Message): boolean {
    const bytes = weightOf(message);
    if (this.length >= this.#maxMessages) return false;
    if (this.length > 0 && this.#bytes + bytes > this.#maxBytes) return false;
    this.#messages.push(message);
    this.#bytes += bytes;
    return true;
  }

  shift(): Message | undefined {
    const message = this.#messages[this.#head];
    if (message === undefined) return undefined;
    this.#messages[this.#head] = undefined;
    this.#head++;
    this.#bytes -= weightOf(message);
    if (this.#head === this.#messages.length) {
      this.#messages.length = 0;
      this.#head = 0;
    } else if (this.#head >= MAX_HOLES) {
      this.#messages = this.#messages.slice(this.#head);
      this.#head = 0;
    }
    return message;
  }

  clear(): void {
    this.#messages = [];
    this.#head = 0;
    this.#bytes = 0;
  }
}

function weightOf({ entries, context }: Message): number {
  let bytes = MESSAGE_BYTES + context.length;
  for (const { data } of entries) bytes += MESSAGE_BYTES + data.length;
  return bytes;
}
