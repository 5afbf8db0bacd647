import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { CallContext, ServerStream } from '../../protocol/grpc/transport.js';

/** A long pause is divided into timers of at most this length, in ms. */
const MAX_TIMER_MILLIS = 60_000;

export interface StreamLimits {
  /**
   * Called with the first request. If it returns a promise, the service gets its requests only when
   * that has resolved.
   */
  readonly admit: (request: Buffer) => Promise<void> | undefined;
  /** Charges a response, and returns how long the stream should pause, in ms. */
  readonly sent: (bytes: number) => number;
}

/**
 * A stream that holds back its first request until the rules admit it, and that looks like a slow
 * reader to its service while the client has used up its bytes.
 */
export class LimitedStream implements ServerStream {
  readonly context: CallContext;
  readonly sendFramed?: NonNullable<ServerStream['sendFramed']>;
  readonly #inner: ServerStream;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #limits: StreamLimits;
  #hasRequest = false;
  /** Set while the first request waits. */
  #admission: Promise<void> | undefined;
  #pause: Timer | undefined;
  #isFull = false;
  #isClosed = false;
  #onDrain: () => void = () => {};

  constructor(inner: ServerStream, clock: Pick<Clock, 'setTimer'>, limits: StreamLimits) {
    this.context = inner.context;
    this.#inner = inner;
    this.#clock = clock;
    this.#limits = limits;
    const sendFramed = inner.sendFramed?.bind(inner);
    if (sendFramed !== undefined) {
      this.sendFramed = (messages) => this.#charge(sendFramed(messages), messages.bytes.length);
    }
    inner.onDrain(() => {
      this.#isFull = false;
      if (this.#pause === undefined) this.#onDrain();
    });
    inner.onClose(() => {
      this.#isClosed = true;
      this.#pause?.cancel();
    });
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#inner.onMessage((message) => {
      if (this.#hasRequest) {
        // Only methods with one request wait, and they ignore further requests.
        if (this.#admission === undefined) listener(message);
        return;
      }
      this.#hasRequest = true;
      try {
        this.#admission = this.#limits.admit(message);
      } catch (error) {
        this.end(error);
        return;
      }
      this.#whenAdmitted(() => listener(message));
    });
  }

  onHalfClose(listener: () => void): void {
    this.#inner.onHalfClose(() => this.#whenAdmitted(listener));
  }

  onClose(listener: () => void): void {
    this.#inner.onClose(listener);
  }

  onDrain(listener: () => void): void {
    this.#onDrain = listener;
  }

  send(message: Uint8Array, rest?: Buffer): boolean {
    return this.#charge(this.#inner.send(message, rest), message.length + (rest?.length ?? 0));
  }

  end(error?: unknown): void {
    this.#inner.end(error);
  }

  #whenAdmitted(action: () => void): void {
    const act = (): void => {
      if (!this.#isClosed) action();
    };
    if (this.#admission === undefined) act();
    else this.#admission.then(act).catch((error: unknown) => this.end(error));
  }

  #charge(hasRoom: boolean, bytes: number): boolean {
    this.#isFull = !hasRoom;
    this.#pauseFor(this.#limits.sent(bytes));
    return hasRoom && this.#pause === undefined;
  }

  #pauseFor(millis: number): void {
    if (millis <= 0 || this.#isClosed) return;
    this.#pause?.cancel();
    this.#pause = this.#clock.setTimer(Math.min(millis, MAX_TIMER_MILLIS), () => {
      this.#pause = undefined;
      if (millis > MAX_TIMER_MILLIS) this.#pauseFor(this.#limits.sent(0));
      if (this.#pause === undefined && !this.#isFull) this.#onDrain();
    });
  }
}
