import { copyOf, EMPTY_BYTES } from '../../../base/bytes.js';

/**
 * Messages between the main thread and the threads that serve connections. Passing a message to
 * another thread takes several microseconds, so all records of one turn of the event loop travel in
 * one buffer.
 *
 * A record has a header of {@link HEAD_WORDS} 32-bit words. The first word holds the kind (8 bits)
 * and a field called the detail (24 bits). The other words hold the call number, three numbers
 * whose meaning depends on the kind, and the length of the payload that follows. The next record
 * starts at a multiple of 4 bytes. The buffer starts with a 32-bit number: the offset at which its
 * last record ends.
 */
export const RecordKind = {
  /**
   * The following kinds go to the main thread. The first two define a connection or a list of
   * request headers, which later records refer to by number.
   */
  Connection: 1,
  Headers: 2,
  /**
   * A unary call with its request. The detail is the method; the three numbers are the connection,
   * the headers and the timeout.
   */
  Request: 3,
  /** A new stream. The detail and the numbers are the same as in `Request`. */
  Open: 4,
  /** A request message of a stream. */
  Message: 5,
  /** The client has ended its side of a stream. */
  HalfClose: 6,
  /**
   * The call ended on the connection thread before the main thread ended it. The number is the
   * status code.
   */
  Ended: 7,
  /**
   * A call that ended before its request was complete. Like `Request`, but with the status code in
   * place of the timeout.
   */
  Refused: 8,
  /**
   * Progress of a stream. The number counts the bytes written to the client since the last such
   * record.
   */
  Written: 9,
  /** A large response was sent or dropped. The number is the id of the response. */
  Released: 10,
  /**
   * The memory of a connection, whose id takes the place of the call number. The numbers are its
   * buffered bytes, the bytes of its open streams, and its traffic since the last such record.
   */
  Usage: 11,

  /** The following kinds go to a connection thread. The first is the response to a unary call. */
  Response: 20,
  /** Part of a large response. */
  Piece: 21,
  /** The end of a large response, sent after its parts. The number is the id of the response. */
  LargeResponse: 22,
  /** The end of a call. The number is the status code, and the payload is the status message. */
  Status: 23,
  /** A response message of a stream. */
  Send: 24,
  /**
   * Several response messages of a stream, with their prefixes. The number is the message count.
   */
  SendFramed: 25,
} as const;

const HEAD_WORDS = 6;
const HEAD_BYTES = 4 * HEAD_WORDS;
/** Size of the end offset with which each buffer starts. */
const START_BYTES = 4;

const MIN_BATCH_BYTES = 16 * 1024;
const MAX_BATCH_BYTES = 128 * 1024;

/** The timeout value for a call that has no timeout or whose timeout exceeds 49 days. */
export const NO_TIMEOUT: number = 2 ** 32 - 1;

export interface RecordReceiver {
  /**
   * Called for each record, in order. The buffer does not change afterwards, but it contains other
   * records, too; see {@link keepPart}.
   */
  receive(
    kind: number,
    detail: number,
    call: number,
    first: number,
    second: number,
    third: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void;
}

/** Collects the records of one turn of the event loop and sends them together. */
export class RecordWriter {
  readonly #defer: (callback: () => void) => void;
  readonly #send: (batch: ArrayBuffer) => void;
  #bytes: Buffer = EMPTY_BYTES;
  #words: Uint32Array = new Uint32Array(0);
  #end = 0;
  #size = MIN_BATCH_BYTES;
  #isScheduled = false;

  /**
   * @param defer calls back at the end of a turn of the event loop
   * @param send transfers a buffer to the other thread
   */
  constructor(defer: (callback: () => void) => void, send: (batch: ArrayBuffer) => void) {
    this.#defer = defer;
    this.#send = send;
  }

  /** Adds a record with the bytes of `payload` and `rest`. */
  add(
    kind: number,
    call: number,
    first = 0,
    second = 0,
    third = 0,
    payload: Uint8Array = EMPTY_BYTES,
    rest: Uint8Array = EMPTY_BYTES,
  ): void {
    const length = payload.length + rest.length;
    const at = this.#reserve(HEAD_BYTES + length);
    const words = this.#words;
    const word = at >>> 2;
    words[word] = kind;
    words[word + 1] = call;
    words[word + 2] = first;
    words[word + 3] = second;
    words[word + 4] = third;
    words[word + 5] = length;
    if (length === 0) return;
    this.#bytes.set(payload, at + HEAD_BYTES);
    if (rest.length > 0) this.#bytes.set(rest, at + HEAD_BYTES + payload.length);
  }

  /** Sends all records now. */
  flush(): void {
    if (this.#end === 0) return;
    const batch = this.#bytes.buffer as ArrayBuffer;
    this.#words[0] = this.#end;
    if (2 * this.#end > this.#size) this.#size = Math.min(2 * this.#size, MAX_BATCH_BYTES);
    else if (8 * this.#end < this.#size) this.#size = Math.max(this.#size / 2, MIN_BATCH_BYTES);
    this.#bytes = EMPTY_BYTES;
    this.#words = new Uint32Array(0);
    this.#end = 0;
    this.#send(batch);
  }

  #reserve(bytes: number): number {
    const size = (bytes + 3) & ~3;
    if (this.#end + size > this.#bytes.length) {
      this.flush();
      const batch = new ArrayBuffer(Math.max(this.#size, START_BYTES + size));
      this.#bytes = Buffer.from(batch);
      this.#words = new Uint32Array(batch);
      this.#end = START_BYTES;
    }
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      this.#defer(this.#onTurnEnd);
    }
    const at = this.#end;
    this.#end = at + size;
    return at;
  }

  readonly #onTurnEnd = (): void => {
    this.#isScheduled = false;
    this.flush();
  };
}

/** Passes the records of a buffer to their receiver. */
export function readRecords(batch: ArrayBuffer, receiver: RecordReceiver): void {
  const words = new Uint32Array(batch, 0, batch.byteLength >>> 2);
  const bytes = Buffer.from(batch);
  const last = words[0] ?? 0;
  for (let at = START_BYTES; at < last;) {
    const word = at >>> 2;
    const kind = words[word] as number;
    const start = at + HEAD_BYTES;
    const end = start + (words[word + 5] as number);
    receiver.receive(
      kind & 0xff,
      kind >>> 8,
      words[word + 1] as number,
      words[word + 2] as number,
      words[word + 3] as number,
      words[word + 4] as number,
      bytes,
      start,
      end,
    );
    at = (end + 3) & ~3;
  }
}

/**
 * Returns a part of a received buffer that the caller may keep. The part is copied unless it makes
 * up most of the buffer, because a view would keep the whole buffer in memory.
 */
export function keepPart(bytes: Buffer, start: number, end: number): Buffer {
  return 2 * (end - start) > bytes.length ? bytes.subarray(start, end) : copyOf(bytes, start, end);
}
