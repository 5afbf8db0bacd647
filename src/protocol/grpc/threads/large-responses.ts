import type { Clock } from '../../../base/platform/time/clock.js';
import { GrpcCode } from '../../proto/errors.js';
import type { LargeMessage } from '../transport.js';
import { RecordKind, type RecordWriter } from './records.js';

/** Large responses are copied in parts of this many bytes. */
const PART_BYTES = 1024 * 1024;
/** Maximum number of bytes of a response that are copied in one turn of the event loop. */
const TURN_BYTES: number = 2 * PART_BYTES;

/** Copies large responses to a connection thread without blocking other requests. */
export class LargeResponses {
  readonly #records: RecordWriter;
  readonly #clock: Pick<Clock, 'defer'>;
  /**
   * Responses that the connection thread has not sent yet. Their bytes are no longer held here, but
   * still count towards the memory limit for large responses.
   */
  readonly #unsent = new Map<number, LargeMessage>();
  #lastId = 0;

  constructor(records: RecordWriter, clock: Pick<Clock, 'defer'>) {
    this.#records = records;
    this.#clock = clock;
  }

  /**
   * Sends the response of a call in parts. If `isOver` returns true before a part is sent, ends the
   * call as cancelled instead. The response counts towards the memory limit until the connection
   * thread has sent it.
   */
  async send(call: number, response: LargeMessage, isOver: () => boolean): Promise<void> {
    let turnBytes = 0;
    for (const piece of response.pieces) {
      for (let at = 0; at < piece.length; at += PART_BYTES) {
        if (turnBytes >= TURN_BYTES) {
          await new Promise<void>((resolve) => this.#clock.defer(resolve));
          turnBytes = 0;
        }
        if (isOver()) {
          response.release();
          this.#records.add(RecordKind.Status, call, GrpcCode.Canceled);
          return;
        }
        const part = piece.subarray(at, at + PART_BYTES);
        this.#records.add(RecordKind.Piece, call, 0, 0, 0, part);
        turnBytes += part.length;
      }
    }
    this.#lastId++;
    this.#unsent.set(this.#lastId, response.withPieces([], 0));
    this.#records.add(RecordKind.LargeResponse, call, this.#lastId);
  }

  /** Called when the connection thread has sent or dropped a response. */
  release(id: number): void {
    this.#unsent.get(id)?.release();
    this.#unsent.delete(id);
  }
}
