import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import { DEFAULT_WINDOW_BYTES } from '../framing/frames.js';
import type { ControlWriter } from './control-writer.js';
import type { ResponseWriter } from './response-writer.js';

/** The payload of the pings with which Go's gRPC library measures the bandwidth. */
const PAYLOAD = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7);
/** Longest time for which the answer is held back, in ms. */
export const PING_HOLD_MILLIS = 250;
/** The answer is sent after this much data, before the smallest window can be full. */
export const PING_HOLD_BYTES: number = DEFAULT_WINDOW_BYTES / 2;

/**
 * Go's gRPC client sends a ping whenever it receives data and has no ping outstanding, to find out
 * whether its window is too small. With prompt answers, each small response would cost both sides
 * another read and another write. The answer is therefore held back while so little data flows that
 * the window cannot matter. Other pings, such as keep-alives, are answered at once.
 */
export class BandwidthPings {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #writer: ResponseWriter;
  readonly #control: ControlWriter;
  #timer: Timer | undefined;
  /** The value of `sentBytes` at the last answer. */
  #answeredAt = 0;

  constructor(clock: Pick<Clock, 'setTimer'>, writer: ResponseWriter, control: ControlWriter) {
    this.#clock = clock;
    this.#writer = writer;
    this.#control = control;
  }

  /** Answers the ping whose payload begins at `start`, now or later. */
  receive(bytes: Buffer, start: number): void {
    this.#release();
    if (PAYLOAD.compare(bytes, start, start + PAYLOAD.length) === 0) {
      this.#timer = this.#clock.setTimer(PING_HOLD_MILLIS, () => this.#release());
    } else {
      this.#control.pingAck(bytes, start);
    }
  }

  /** Call it before the output of a turn is sent. */
  releaseIfBusy(): void {
    if (this.#writer.sentBytes - this.#answeredAt >= PING_HOLD_BYTES) this.#release();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #release(): void {
    if (this.#timer === undefined) return;
    this.stop();
    this.#answeredAt = this.#writer.sentBytes;
    this.#control.pingAck(PAYLOAD, 0);
  }
}
